#!/bin/bash
# Compares what real clients get from Isotherm and from PostgreSQL (crates/serve/postgres/tests/clients). The tests start both.
#
#   scripts/test-postgres.sh all|sample|superset [ARGUMENT of pytest...]
#
#   ISOTHERM_BIN=path/to/isotherm   the binary          PICTURE=FILE  keeps a picture of Superset's chart
set -euo pipefail
ISOTHERM_BIN=$(realpath -e "${ISOTHERM_BIN:?"the path of the isotherm binary"}")
export PICTURE=${PICTURE:+$(realpath -m "$PICTURE")}
cd "$(dirname "$0")/.."

CLIENTS=crates/serve/postgres/tests/clients
out=$(mktemp -d -t isotherm-postgres.XXXXXX)
trap 'rm -rf "$out"' EXIT

case ${1:-} in
sample)
    scripts/deps.sh postgres postgres-sample || {
        scripts/skip.sh "the tests of PostgreSQL's clients: PostgreSQL or the drivers could not be installed"
        exit
    }
    environment=$(scripts/deps.sh --dir postgres-sample)/sample
    tests=("$CLIENTS"/test_{psql,psycopg3,asyncpg,fdw,reporting_tools,random,writes,copy,random_writes}.py)
    ;;
all)
    scripts/deps.sh postgres postgres-clients jdbc pgx node rails
    environment=$(scripts/deps.sh --dir postgres-clients)/python
    tests=("$CLIENTS" --ignore "$CLIENTS/test_superset.py")
    export CLASSPATH=$out:/usr/share/java/postgresql.jar
    javac -Xlint:all -Werror -d "$out" $CLIENTS/*.java
    GO111MODULE=off GOPATH=${GOPATH:-}:/usr/share/gocode go build -o "$out/pgx-metering" $CLIENTS/pgx_metering.go
    export ISOTHERM_PGX=$out/pgx-metering
    ;;
superset)
    scripts/deps.sh postgres superset node
    type -P google-chrome >/dev/null || scripts/deps.sh chromium
    CHROMIUM=$(type -P chromium || type -P google-chrome)
    environment=$(scripts/deps.sh --dir superset)/superset
    tests=("$CLIENTS/test_superset.py")
    ;;
*) echo "usage: $0 all|sample|superset [ARGUMENT of pytest...]" >&2 && exit 2 ;;
esac

# Variables such as PGHOSTADDR and PGTZ would lead the clients to another server, or change their answers.
unset "${!PG@}"
ISOTHERM_POSTGRES_ROOT=$(scripts/deps.sh --dir postgres)
export CHROMIUM ISOTHERM_POSTGRES_ROOT NODE_PATH=${environment%/*}/node_modules PYTHONPATH=$PWD/benches
# What the compiler wrote is synced first: its writeback would stall the logs of the clusters.
sync
timeout --foreground 1800 "$environment/bin/python" -m pytest "${tests[@]}" -p no:cacheprovider --quiet --tb=short \
    --basetemp "$out/tests" "${@:2}"
