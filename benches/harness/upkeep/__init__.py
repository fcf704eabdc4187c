"""The parts of `old-table` that measure what a table costs beside its panels: its backup, its expiry and its kept totals."""
