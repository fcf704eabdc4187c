#!/bin/bash
# Checks spelling, unused dependencies, the format of TOML files, documents, terms and snapshots. Runs every check, also
# after one of them has failed. Called by `make tidy`, which installs the programs.
set -u
cd "$(dirname "$0")/.."
failed=()

# check NAME PROGRAM COMMAND...: runs a command that needs PROGRAM.
check() {
    local name=$1 program=$2
    shift 2
    printf '== %s\n' "$name"
    if ! command -v "$program" >/dev/null 2>&1; then
        scripts/skip.sh "$name: $program is not installed" || failed+=("$name")
        return
    fi
    "$@" || failed+=("$name")
}

check "spelling" typos typos --config .config/typos.toml --format brief
check "unused dependencies" cargo-shear "${CARGO:-cargo}" shear
check "format of TOML files" taplo env RUST_LOG=warn taplo fmt --config .config/taplo.toml --check --diff
check "documents" python3 python3 scripts/check-documents.py
check "dashboard and alerts" python3 python3 scripts/monitoring.py --check
check "pages of figures" python3 benches/run --check
check "terms" python3 python3 scripts/check-terms.py
release=$(scripts/released.sh --commit)
if git cat-file -e "$release^{commit}" 2>/dev/null; then
    check "removals from the snapshots" python3 python3 scripts/check-snapshots.py "$release"
else
    scripts/skip.sh "removals from the snapshots: this clone lacks the released commit $release" || failed+=(snapshots)
fi

if [ ${#failed[@]} -gt 0 ]; then
    printf 'failed: %s\n' "${failed[@]}" >&2
    exit 1
fi
