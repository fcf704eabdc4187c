#!/bin/sh
# Runs the tests of crates/logic/sql/tests/reference, which start their own clusters. Arguments go to unittest.
#
#   ISOTHERM_BIN=path/to/isotherm   the binary
#   ISOTHERM_SQL_FROM=N             first seed of the random queries          ISOTHERM_SQL_QUERIES=N  their number
set -eu
ISOTHERM_BIN=$(realpath -e "${ISOTHERM_BIN:?"the path of the isotherm binary"}")
cd "$(dirname "$0")/.."

scripts/deps.sh sql-tools || exec scripts/skip.sh "the tests of SQL: DuckDB and tpchgen-cli could not be installed"
# What the compiler wrote is synced first: its writeback would stall the logs of the clusters.
sync
PYTHONPATH=benches exec "$(scripts/deps.sh --dir sql-tools)/python/bin/python" -m unittest discover --verbose \
    --start-directory crates/logic/sql/tests/reference "$@"
