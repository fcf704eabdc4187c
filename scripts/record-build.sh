#!/bin/bash
# Writes BINARY.build: the hash of a binary that was just built from this checkout, its commit, and how it was built.
# The benchmarks copy these into their results.
#
# Usage: record-build.sh BINARY HOW
set -euo pipefail

if ! commit=$(git rev-parse --short HEAD 2>/dev/null); then
    commit=unknown
elif [ -n "$(git status --porcelain -- :/ ':(top,exclude)*.md' ':(top,exclude)docs' ':(top,exclude)benches/results')" ]; then
    commit=$commit-dirty
fi
hash=$(sha256sum <"$1")
printf '%s\n' "${hash%% *}" "$commit" "$2" >"$1.build"
