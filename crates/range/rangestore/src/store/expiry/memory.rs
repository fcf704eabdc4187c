//! Divides the node's memory for deadlines among its replicas.

/// Divides `budget`: small `demands` are met, and the others get equal shares. What is left goes to all alike.
pub fn shares(budget: usize, demands: &[usize]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..demands.len()).collect();
    order.sort_by_key(|at| demands[*at]);
    let (mut shares, mut left) = (vec![0; demands.len()], budget);
    for (served, at) in order.into_iter().enumerate() {
        shares[at] = demands[at].min(left / (demands.len() - served));
        left -= shares[at];
    }
    shares.into_iter().map(|share| share + left / demands.len()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_demands_are_met_and_large_ones_share_the_rest() {
        assert_eq!(shares(100, &[usize::MAX, 10, 70]), [45, 10, 45]);
        assert_eq!(shares(100, &[10, 30]), [40, 60]);
        assert!(shares(100, &[]).is_empty());
    }
}
