"""The parts of the benchmark `overload`.

| module | contents |
|---|---|
| nodes | a cluster with equal CPU quotas, and faults of its first node |
| offers | loads that follow a schedule of rates, and their figures |
| neighbours | the queries and the import that run beside events |
| statements | the memory of many costly statements, and the CPU time of cancelled ones |
"""
