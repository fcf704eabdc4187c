#!/bin/bash
# Starts a cluster and runs real Redis clients against it (crates/serve/redis/tests/clients). Also lints these tests, and checks
# them against the types of their libraries. Runs every part, also after one has failed.
#
#   BIN=path/to/isotherm   the binary          REDIS_BASE_PORT=N  first port
set -euo pipefail
cd "$(dirname "$0")/.."

BIN=${BIN:?"the path of the isotherm binary"}
PORT=${REDIS_BASE_PORT:-27850}
CLIENTS=crates/serve/redis/tests/clients
scripts/deps.sh node redis-libraries
LIBRARIES=$(scripts/deps.sh --dir redis-libraries)
PYTHON=$LIBRARIES/python/bin/python
PATH=$LIBRARIES/node_modules/.bin:$PATH

CLUSTER=$(mktemp -d /tmp/isotherm-redis.XXXXXX)
COPY=$(mktemp -d "$LIBRARIES/test.XXXXXX")
failed=()
cleanup() {
    "$BIN" down --dir "$CLUSTER" >/dev/null 2>&1 || true
    rm -rf "$COPY"
    [ ${#failed[@]} -gt 0 ] || rm -rf "$CLUSTER"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

# part NAME COMMAND...
part() {
    echo "== $1"
    timeout --foreground 900 "${@:2}" || failed+=("$1")
}

# Node.js looks for libraries in the folders above the test.
cp $CLIENTS/*.mjs $CLIENTS/tsconfig.json "$COPY/"
part mypy mypy --strict --python-executable "$PYTHON" --cache-dir "$LIBRARIES/mypy" $CLIENTS
part tsc tsc --project "$COPY"
part oxlint oxlint --deny-warnings $CLIENTS

unset ISOTHERM_CERTS REDISCLI_AUTH
export ISOTHERM_META=127.0.0.1:$PORT
"$BIN" up --redis --detach --dir "$CLUSTER" --base-port "$PORT" --nodes 3
# The tests use keys on both sides of each split, so their transactions and scans cross ranges. Django adds `:1:`.
"$BIN" range split redis/0/m
"$BIN" range split redis/0/:1:m
ISOTHERM_REDIS_NODES=$(grep -o '"redis": *"[^"]*' "$CLUSTER/cluster.json" | cut -d'"' -f4 | paste -sd,)
export ISOTHERM_REDIS_NODES

part "redis-cli, redis-benchmark, redis-py, Django, django-redis, limits" "$PYTHON" -m unittest discover --verbose --start-directory $CLIENTS
part "ioredis, node-redis, rate-limiter-flexible" node --test --test-reporter=spec --test-concurrency=1 --test-timeout=120000 "$COPY"/*.test.mjs

if [ ${#failed[@]} -gt 0 ]; then
    printf 'failed: %s\n' "${failed[@]}" >&2
    echo "the logs of the cluster are in $CLUSTER" >&2
    exit 1
fi
echo "all Redis clients work"
