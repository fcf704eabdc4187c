#!/bin/bash
# Records how often a cluster under load runs which parts of the code, for the optimized binary (`make dist`): the compiler
# then places together what runs often.
#
# Usage: CARGO_TARGET_DIR=… record-profile.sh FILE
set -euo pipefail
cd "$(dirname "$0")/.."

OUT=$1
HOST=$(rustc -vV | sed -n 's/^host: //p')
PROFDATA=$(rustc --print sysroot)/lib/rustlib/$HOST/bin/llvm-profdata
if [ ! -x "$PROFDATA" ] && ! { rustup component add llvm-tools && [ -x "$PROFDATA" ]; }; then
    echo "SKIPPED: without rustup's component llvm-tools the binary is optimized without a profile, and slower" >&2
    exit 0
fi

SCRATCH=$(mktemp -d -t isotherm-profile.XXXXXX)
TARGET=$CARGO_TARGET_DIR/instrumented
BIN=$TARGET/$HOST/dist/isotherm
export ISOTHERM_META=127.0.0.1:${BENCH_PORT:-27300}
clean() {
    [ ! -d "$SCRATCH/cluster" ] || "$BIN" down --dir "$SCRATCH/cluster" >/dev/null || true
    rm -rf "$SCRATCH"
}
trap clean EXIT

# Before the long build, because it may ask for a password.
scripts/deps-redis.sh || true
# With the settings of the final build: cargo hashes them into the name of every function, and the compiler silently ignores
# the counts of names that it does not know.
CARGO_INCREMENTAL=0 RUSTFLAGS="-Cprofile-generate" \
    cargo build --profile dist --workspace --features isotherm-benches/postgres --bin isotherm \
    --target "$HOST" --target-dir "$TARGET"
export LLVM_PROFILE_FILE=$SCRATCH/counts/%m.profraw
"$BIN" up --detach --dir "$SCRATCH/cluster" --base-port "${ISOTHERM_META##*:}" --nodes 3 --meta-nodes 3 --ranges 8 --redis >/dev/null
"$BIN" config set redis.scripts true >/dev/null
load() { "$BIN" bench "$@" >/dev/null; }
for clients in 1 64 256 1024; do load put --clients "$clients" --seconds 8; done
load get --clients 256 --seconds 4
for clients in 1 64 1024; do load put --unary --clients "$clients" --seconds 6; done
load get --unary --no-load --clients 256 --seconds 4
load mixed --clients 64 --seconds 4
load incr --prefix counter/ --keys 1 --clients 256 --seconds 2
if command -v redis-benchmark >/dev/null; then
    # The port of the first node. Without -r, all commands use one key.
    redis=(redis-benchmark -h 127.0.0.1 -p "$((${ISOTHERM_META##*:} + 20))" -q -c 256 -n 50000)
    "${redis[@]}" -t set,get -r 10000 -d 128 >/dev/null
    "${redis[@]}" -t incr >/dev/null
    "${redis[@]}" -n 10000 eval "redis.call('incr', KEYS[1]) return redis.call('expire', KEYS[1], 60)" 1 window >/dev/null
else
    echo "SKIPPED: without redis-benchmark (Debian's package redis-tools) the Redis port is optimized for size" >&2
fi
load transfer --clients 256 --seconds 4
load transfer --overwrite --hot-account --clients 256 --seconds 2
# Code that does not run here is optimized for size.
totals=(--prefix row/ --fn "count,sum,min,max")
groups=(--group-by prefix:6)
load aggregate "${totals[@]}" --presplit 16 --keys 200000 --clients 1 --seconds 1
"$BIN" index create total "${totals[@]}" >/dev/null
"$BIN" index create groups "${totals[@]}" "${groups[@]}" >/dev/null
load put --prefix row/ --numbers --clients 64 --seconds 5
load aggregate "${totals[@]}" --no-load --clients 2 --seconds 8
load aggregate "${totals[@]}" "${groups[@]}" --no-load --clients 1 --seconds 3
scripts/record-sql.sh "$BIN"
"$BIN" backup create "$SCRATCH/backup" --prefix row/ >/dev/null
"$BIN" restore "$SCRATCH/backup" --into restored/ >/dev/null
load put --prefix wide/ --presplit 64 --clients 256 --seconds 6
# Processes write their counts when they end.
"$BIN" down --dir "$SCRATCH/cluster" >/dev/null
mkdir -p "$(dirname "$OUT")"
"$PROFDATA" merge -o "$OUT.new" "$SCRATCH/counts"
mv "$OUT.new" "$OUT"
rm -rf "$TARGET" "$SCRATCH/cluster"
