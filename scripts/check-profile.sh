#!/bin/bash
# Fails if a binary has none of the most frequent functions of a profile: then the profile had no effect on it.
#
# Usage: check-profile.sh PROFILE BINARY
set -euo pipefail

PROFDATA=$("$(dirname "$0")/deps.sh" --llvm-profdata)
# The name of a function ends with a hash. Most frequent functions are inlined, and have no symbol.
hashes() { grep isotherm | grep -o '17h[0-9a-f]\{16\}E' | sort -u; }
found=$(comm -12 <("$PROFDATA" show --topn=2000 "$1" | hashes) <(nm "$2" | hashes) | wc -l)
if [ "$found" = 0 ]; then
    echo "$1 was recorded with other settings or dependencies: remove it, and build again" >&2
    exit 1
fi
echo "the binary has $found of the most frequent functions of its profile"
