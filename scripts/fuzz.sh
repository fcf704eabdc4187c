#!/bin/bash
# Lets libFuzzer choose the inputs of the fuzz targets (crates/testing/fuzz): those that reach new code are changed again.
#
#   scripts/fuzz.sh --build             only builds the tests, with coverage counters
#   scripts/fuzz.sh SECONDS [TARGET]    runs every target, or one, for SECONDS each
#
# A target is the name of a file with seeds, without its extension: crates/range/raft/fuzz/log_entry.hex. Inputs that
# reach new code are kept in ~/.cache/isotherm/fuzz and used by the next run.
set -u
cd "$(dirname "$0")/.."
root=$PWD
cache=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/fuzz
host=$(rustc -vV | sed -n 's/^host: //p')

shopt -s nullglob
seed_files=("$root"/{crates/proto,crates/*/*,meta,node,client,cli}/fuzz/*.hex)

# name_of PACKAGE_DIRECTORY
name_of() { sed -n 's/^name = "\(.*\)"/\1/p' "$1/Cargo.toml" | head -1; }

# The packages with targets.
packages=$(for seeds in "${seed_files[@]}"; do name_of "${seeds%/fuzz/*}"; done | sort -u)

# The flags of cargo-fuzz without a sanitizer, which would need a nightly compiler. With --target they do not apply
# to build scripts and macros. Debug assertions check more, for example the size of every encoded record.
flags="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table
    -Cllvm-args=-sanitizer-coverage-trace-compares -Cdebug-assertions"

# Prints `Executable unittests PATH (FILE)` for every package.
build() {
    RUSTFLAGS=$(echo $flags) CARGO_INCREMENTAL=0 CARGO_TARGET_DIR=$cache/target \
        cargo test --release --target "$host" --lib --no-run --features isotherm-fuzz/libfuzzer \
        -p isotherm-fuzz $(printf -- '-p %s ' $packages)
}

# run PACKAGE_DIRECTORY TARGET SECONDS: prints one line, and the failing input if there is one.
run() {
    local package=$1 target=$2 seconds=$3
    local name file inputs log
    name=$(name_of "$package" | tr - _)
    file=$(sed -n "s|^ *Executable .*(\(.*/$name-[0-9a-f]*\))$|\1|p" "$cache/build.log" | head -1)
    inputs=$cache/inputs/$target log=$cache/$target.log
    mkdir -p "$inputs" "$cache/failures"
    (
        cd "$package" && CARGO_MANIFEST_DIR=$PWD ISOTHERM_FUZZ=$target ISOTHERM_FUZZ_DIR=$inputs \
            ISOTHERM_FUZZ_FLAGS="-max_total_time=$seconds -timeout=10 -rss_limit_mb=2048 -max_len=4096 -len_control=20
                -print_final_stats=1 -artifact_prefix=$cache/failures/$target-" \
            "$file" --test-threads=1 --nocapture fuzz_tests:: model_tests:: object::tests::changed_file_is_refused \
            frames::tests::any_bytes bounds::tests::any_footer parse_tests::any_input_is_refused \
            tests::any_text_is_refused
    ) >"$log" 2>&1
    local code=$?
    # If the filter misses the test of a target, nothing runs and nothing fails.
    grep -q ' cov: ' "$log" || code=1
    awk -v target="$target" '
        / cov: / { for (i = 1; i < NF; i++) if ($i == "cov:") { last = $(i + 1); if (!first) first = last } }
        /stat::number_of_executed_units/ { runs = $2 }
        /stat::average_exec_per_sec/ { rate = $2 }
        END { printf "%-16s %10d inputs, %7d per second, coverage %d -> %d\n", target, runs, rate, first, last }
    ' "$log"
    if [ $code -ne 0 ]; then
        local failure
        failure=$(sed -n 's/.*Test unit written to //p' "$log" | tail -1)
        echo "$target FAILED: see $log" >&2
        [ -z "$failure" ] || echo "after the repair, add this line to $package/fuzz/$target.hex:
$(od -An -v -tx1 "$failure" | tr -d ' \n')" >&2
    fi
    return $code
}

mkdir -p "$cache"
build 2>&1 | tee "$cache/build.log"
[ "${PIPESTATUS[0]}" -eq 0 ] || exit 1
[ "$1" != --build ] || exit 0

failed=0 found=0
for seeds in "${seed_files[@]}"; do
    target=$(basename "$seeds" .hex)
    [ "${2:-$target}" = "$target" ] || continue
    found=1
    run "$(dirname "$(dirname "$seeds")")" "$target" "$1" || failed=1
done
[ $found -eq 1 ] || { echo "there is no target ${2:-}" >&2; exit 1; }
exit $failed
