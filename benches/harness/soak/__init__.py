"""The parts of the benchmark `soak`.

| module | contents |
|---|---|
| `plan` | the durations, and the schedule of rates |
| `processes` | the kills, and samples of the processes |
| `backup` | the continuous backup, its lag and its restore |
| `retention` | events that expire |
| `seconds` | the figures of any set of the load's seconds |
| `verdict` | the faults, the recoveries and the targets |
"""
