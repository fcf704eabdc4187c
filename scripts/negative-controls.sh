#!/bin/bash
# Breaks the code on purpose in every way that `seeds --list-controls` lists, and expects a failure within five
# minutes each: of a simulated cluster for a rule, and of one test for a fault switch.
#
#   SEEDS_BIN=seeds ISOTHERM_FAULTS_BIN=isotherm-faults scripts/negative-controls.sh [rules|faults]
set -u
cd "$(dirname "$0")/.."

CONTROLS=$("$SEEDS_BIN" --list-controls) || exit 1
SECONDS_MAX=300
SEEDS_MAX=2000
missed=0

# Whether the seed in a line passes while no rule is broken: otherwise its failure says nothing about the rule.
passes_with_all_rules() {
    [[ $1 =~ --seed\ .* ]] || return 0
    # shellcheck disable=SC2086
    "$SEEDS_BIN" ${BASH_REMATCH[0]} >/dev/null 2>&1
}

# control NAME PATTERN COMMAND...: the command must fail in time, with a line that matches PATTERN. Other failures, such
# as those of the build, do not count.
control() {
    local name=$1 pattern=$2 started=$SECONDS output found
    if ! output=$(timeout $SECONDS_MAX "${@:3}" 2>&1) && found=$(grep -m 1 -E "$pattern" <<<"$output") &&
        passes_with_all_rules "$found"; then
        printf '%-32s red after %3d s: %.110s\n' "$name" $((SECONDS - started)) "$(echo ${found##*/})"
    else
        printf '%-32s NOT FOUND\n%s\n' "$name" "$(tail -n 5 <<<"$output")"
        missed=$((missed + 1))
    fi
}

if [ "${1:-rules}" = rules ]; then
    rules=$(sed -n 's/^rule //p' <<<"$CONTROLS")
    [ -n "$rules" ] || { echo "no rules are listed" >&2; exit 1; }
    for rule in $rules; do
        control "$rule" '^repeat it with' "$SEEDS_BIN" --without "$rule" --count $SEEDS_MAX
    done
fi
if [ "${1:-faults}" = faults ]; then
    faults=$(sed -n -E 's/^fault ISOTHERM_FAULT_(.*) /\1=/p' <<<"$CONTROLS")
    [ -n "$faults" ] || { echo "no faults are listed" >&2; exit 1; }
    for fault in $faults; do
        control "${fault%=*}" "(FAIL|SIGABRT) .*${fault#*=}" env ISOTHERM_BIN="$ISOTHERM_FAULTS_BIN" "ISOTHERM_FAULT_${fault%=*}=1" \
            cargo nextest run --cargo-profile quick --workspace -E "test(${fault#*=})"
    done
fi
echo "controls that found nothing: $missed"
[ $missed = 0 ]
