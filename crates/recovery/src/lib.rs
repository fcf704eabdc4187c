//! Recovers a cluster from the loss of quorums.
