"""The benchmark harness.

| module | contents |
|---|---|
| cli | the command line |
| benchmarks | one module for each benchmark |
| figures | the set that `make bench` records |
| run | parameters, variants and alternated rounds |
| stages | turns that measure several rows |
| cluster, peers, quota, process | what a benchmark starts |
| zones | clusters in three zones, with faults of links and disks |
| overload | loads at a schedule of rates, and what runs beside them |
| temporary | clusters for the tests of SQL and of the client packages |
| loads, meters, banks, rows | loads and rows that several benchmarks use |
| peaks | the memory of a node |
| stored | the columns on disk: waiting for them, and their counters |
| resp, redis_port | single Redis commands, and loads of them |
| sql | rows, queries and sessions for the benchmarks of SQL |
| origin | the binary and the machine of a result |
| results | the JSON files |
| pages, sizing | the pages that are generated from them |
"""
