#!/bin/bash
# Records how often a cluster under load runs which parts of the code, for the optimized binary (`make dist`): the compiler
# then places together what runs often.
#
# Usage: CARGO_TARGET_DIR=… record-profile.sh FILE
set -euo pipefail
cd "$(dirname "$0")/.."

OUT=$1
HOST=$(rustc -vV | sed -n 's/^host: //p')
TARGET=$CARGO_TARGET_DIR/instrumented
if ! PROFDATA=$(scripts/deps.sh --llvm-profdata); then
    echo "SKIPPED: without llvm-profdata the binary is optimized without a profile, and slower" >&2
    exit 0
fi

# Before the long build, because it may ask for a password.
scripts/deps.sh redis load-libraries || true
# With the settings of the final build: cargo hashes them into the name of every function, and the compiler silently ignores
# the counts of names that it does not know.
MALLOC_CONF=thp:always,metadata_thp:always CARGO_INCREMENTAL=0 RUSTFLAGS="-Cprofile-generate" \
    cargo build --profile dist --workspace --features isotherm-benches/postgres --bin isotherm --target "$HOST" --target-dir "$TARGET"

trap 'echo "No profile was recorded. The build in $TARGET is kept, so the same command continues with the load." >&2' ERR
COUNTS=$(realpath "$TARGET")/counts
rm -rf "$COUNTS"
LLVM_PROFILE_FILE=$COUNTS/%m.profraw scripts/record-load.sh "$TARGET/$HOST/dist/isotherm"
mkdir -p "$(dirname "$OUT")"
"$PROFDATA" merge -o "$OUT.new" "$COUNTS"
# A process that is killed writes no counts. With only those of the commands, the nodes would be optimized for size.
if ! "$PROFDATA" show --function=isotherm_rangestore --value-cutoff=1000 "$OUT.new" | grep isotherm_rangestore >/dev/null; then
    echo "no node has written its counts" >&2
    false
fi
mv "$OUT.new" "$OUT"
rm -rf "$TARGET"
