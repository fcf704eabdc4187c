"""Clusters in three zones on one machine.

| module | contents |
|---|---|
| network, router | a network namespace for each zone, and the links between them |
| cluster | a member and a node in each zone; `slow_sync.c` slows their disks |
| client | Redis commands from inside a zone |
| probes | light clients and `status`, during a fault |
| recovery | the times that follow from what the probes saw |
"""
