"""What the benchmarks of SQL share.

| module | contents |
|---|---|
| lineitem | the rows of TPC-H's largest table |
| events | usage events, and the queries over them |
| billing | events with customers and rates, and the queries over them |
| comparison | the steps of a benchmark over events |
| queries | the queries, and the checks of their answers |
| session | an open connection, through a program that reads statements |
| isotherm, postgres, duck | the session of each system |
| sockets | clients for gRPC and the PostgreSQL port, without drivers |
| duck_shell | the program around DuckDB |
| cold | first queries after a restart, a kill and a transfer |
| dashboard | a total per second through faults |
| history | earlier months for the table of `bench meter`, and their sums |
| usage | panels and questions about those months, and the checks of their answers |
| updates | a paced load that changes rows, but no answer |
"""
