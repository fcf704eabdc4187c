#!/bin/bash
# The load of record-profile.sh, on a cluster of its own. Code that does not run here is optimized for size.
#
# Usage: record-load.sh BINARY
#
#   SHORT=1        tries every step briefly, and allows no failure
#   BENCH_PORT=N   first port
set -euo pipefail
BIN=$(realpath -e "${1:?"usage: $0 BINARY"}")
cd "$(dirname "$0")/.."

PORT=${BENCH_PORT:-27300}
LIBRARIES=$(scripts/deps.sh --dir load-libraries) || true
# An instrumented cluster is several times slower, so on a busy machine it may refuse a request. A step that ends early
# has still been counted, but many of them mean that the cluster is broken.
DIVISOR=1 FAILURES_MAX=5
[ "${SHORT:-0}" = 0 ] || DIVISOR=20 FAILURES_MAX=0
failures=0

SCRATCH=$(mktemp -d -t isotherm-load.XXXXXX)
clean() {
    local code=$?
    jobs -pr | xargs -r kill || true
    # Processes write their counts when they end.
    "$BIN" down --dir "$SCRATCH/cluster" >/dev/null || true
    if [ $code = 0 ]; then rm -rf "$SCRATCH"; else echo "the logs of the cluster are in $SCRATCH" >&2; fi
}
trap clean EXIT
trap 'exit 130' INT TERM

scaled() { echo $((($1 + DIVISOR - 1) / DIVISOR)); }

step() {
    printf 'load, %3d s: %s\n' $SECONDS "${*#"${BIN%/*}/"}"
    timeout --foreground --kill-after 30 600 "$@" >/dev/null 2>"$SCRATCH/errors" || failed "$SCRATCH/errors"
}

# failed LOG
failed() {
    echo "WARNING: that step ended early, so its code may be less optimized" >&2
    tail "$1" >&2
    [ $((++failures)) -le $FAILURES_MAX ]
}

# bench SECONDS ARGUMENT...
bench() { step "$BIN" bench "${@:2}" --seconds "$(scaled "$1")"; }

# redis REQUESTS ARGUMENT...: on the port of the first node. Without -r, all commands use one key.
redis() { step redis-benchmark -h 127.0.0.1 -p $((PORT + 20)) -q -n "$(scaled "$1")" "${@:2}"; }

# The caller's variables are meant for another cluster.
unset "${!ISOTHERM_@}"
"$BIN" up --detach --dir "$SCRATCH/cluster" --base-port "$PORT" --nodes 3 --meta-nodes 3 --ranges 8 --redis --postgres --timeout 5min >/dev/null
ISOTHERM_KEYS=$(scaled 100000) ROWS=$(scaled 200000)
export ISOTHERM_META=127.0.0.1:$PORT ISOTHERM_TIMEOUT=2min ISOTHERM_KEYS ROWS

all_ranges=(--prefix= --overwrite)
for clients in 1 64 256 1024; do bench 8 put "${all_ranges[@]}" --clients $clients; done
bench 4 get "${all_ranges[@]}" --clients 256
for clients in 1 64 1024; do bench 6 put "${all_ranges[@]}" --unary --clients $clients; done
bench 4 get "${all_ranges[@]}" --unary --no-load --clients 256
bench 4 mixed "${all_ranges[@]}" --clients 64
bench 2 incr --prefix counter/ --keys 1 --clients 256

if command -v redis-benchmark >/dev/null; then
    step "$BIN" config set redis.scripts true
    redis 50000 -c 256 -t set,get -r 10000 -d 128
    redis 50000 -c 256 -t incr
    for depth in 16 100; do redis 100000 -c 16 -P $depth -t set,get,incr -r 10000 -d 128; done
    redis 10000 -c 256 eval "redis.call('incr', KEYS[1]) return redis.call('expire', KEYS[1], 60)" 1 window
else
    echo "SKIPPED: without redis-benchmark (Debian's package redis-tools) the Redis port is optimized for size" >&2
fi

bench 4 meter --earlier-events "$ISOTHERM_KEYS" --presplit 8 --clients 1
for clients in 16 256; do bench 6 meter --resume --clients $clients; done
bench 4 meter --resume --clients 64 --dashboard
bench 8 meter --resume --clients 4 --batch 250
together=(meter --one-range --prefix together/)
bench 3 "${together[@]}" --presplit 4 --clients 1
for clients in 16 256; do bench 4 "${together[@]}" --resume --clients $clients; done
bench 8 "${together[@]}" --resume --clients 4 --batch 250

bench 4 transfer --clients 256
bench 2 transfer --overwrite --hot-account --clients 256
if [ -e "$LIBRARIES/complete" ]; then
    PYTHONPATH=client/python/src step "$LIBRARIES/oldest/bin/python" scripts/record-grpc.py "$(scaled 10)" 127.0.0.1:$((PORT + 10))
else
    echo "SKIPPED: without 'scripts/deps.sh load-libraries', transactions and watches by gRPC are optimized for size" >&2
fi

# The first watch follows the writes, and the second reads the history.
"$BIN" watch --prefix watched/ >/dev/null 2>"$SCRATCH/watch.log" &
watch=$!
bench 5 put --prefix watched/ --clients 64
kill "$watch" || failed "$SCRATCH/watch.log"
wait "$watch" || true
step "$BIN" watch --prefix watched/ --after -10s --until -1s --previous

totals=(--prefix row/ --fn "count,sum,min,max")
groups=(--group-by prefix:6)
bench 1 aggregate "${totals[@]}" --presplit 16 --keys "$ROWS" --clients 1
step "$BIN" index create total "${totals[@]}"
step "$BIN" index create groups "${totals[@]}" "${groups[@]}"
bench 5 put --prefix row/ --numbers --clients 64
bench 8 aggregate "${totals[@]}" --no-load --clients 2
bench 3 aggregate "${totals[@]}" "${groups[@]}" --no-load --clients 1
step scripts/record-sql.sh "$BIN"
step "$BIN" table create events --key 'events/{id}' --column={ts:timestamptz,customer:text,user_id:text,units:bigint,amount:numeric,cost:numeric,paid:boolean}
step "$BIN" table create orders --key 'orders/{id}' --column={region:text,state:text,shop:bigint,qty:bigint,price:numeric,serial:bigint,day:date,note:text}
PYTHONPATH=benches step python3 scripts/record-postgres.py "$(scaled 5)" 127.0.0.1:$((PORT + 30))
step "$BIN" backup create "$SCRATCH/backup" --prefix row/
step "$BIN" restore "$SCRATCH/backup" --into restored/
bench 6 put --prefix wide/ --presplit 64 --clients 256
echo "the load took $SECONDS s, and $failures steps ended early"
