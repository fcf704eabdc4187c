#!/bin/bash
# The end of `make start`: links the binary into a directory of commands, starts a cluster whose data is in the working
# directory, and runs the first session of the README. The cluster keeps running.
#
#   BIN=path/to/isotherm   the binary          BINDIR=dir   where the link goes
set -euo pipefail

BIN=$(realpath --canonicalize-existing "${BIN:?"set it to the path of the isotherm binary"}")
LINK=${BINDIR:?"set it to the directory for the command isotherm"}/isotherm
export ISOTHERM_OUTPUT=table # readable output, also through a pipe
# The exit code of a write that a constraint or a bound refuses.
REFUSED=5

# A second session finds its tables and rows, and shows the errors for them.
sql() {
    echo "\$ isotherm sql \"$1\""
    "$BIN" sql "$1" 2>&1 || [ $? = $REFUSED ] || [ "$is_repeated" = 1 ]
}

# An installed binary is faster than this one, so it is not replaced.
if [ ! -e "$LINK" ]; then
    mkdir -p "$BINDIR"
    ln -sf "$BIN" "$LINK"
fi

echo '$ isotherm up --detach'
if ! ready=$("$BIN" up --detach); then
    echo "The cluster did not start. If a port is in use, choose other ports: ISOTHERM_BASE_PORT=7500 make start" >&2
    exit 1
fi
echo "$ready"

# The session must write to this cluster, even if the environment names another one.
default_meta=${ISOTHERM_META:-127.0.0.1:7400}
[[ $ready =~ --meta\ ([^\;]+) ]]
export ISOTHERM_META=${BASH_REMATCH[1]}

is_repeated=0
if "$BIN" table show quotas >/dev/null 2>&1; then is_repeated=1; fi
sql 'CREATE TABLE quotas (customer text PRIMARY KEY, units bigint)'
sql 'CREATE TABLE calls (customer text, id text, units bigint, PRIMARY KEY (customer, id))'
sql 'CREATE COUNTER used ON calls (customer) SUM (units) MAX quotas.units'
sql "INSERT INTO quotas VALUES ('acme', 100)"
sql "INSERT INTO calls VALUES ('acme', 'c1', 70)"
sql "INSERT INTO calls VALUES ('acme', 'c2', 40)"

echo
echo "The cluster keeps running until you call 'isotherm down' in this directory."
if [ "$LINK" -ef "$BIN" ]; then
    echo "$LINK is a slow test build. 'make install' replaces it with an optimized one."
else
    echo "The cluster runs a slow test build. $LINK was there already, and is unchanged."
fi
[ "$ISOTHERM_META" = "$default_meta" ] || echo "To send commands to this cluster: export ISOTHERM_META=$ISOTHERM_META"
