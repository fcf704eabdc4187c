#!/bin/sh
# Prints the path of the released binary. Builds it first, from the history of this clone, if the cache lacks it.
# With --commit it prints only the released commit.
set -eu
cd "$(dirname "$0")/.."

commit=c3300c34
[ "${1:-}" != --commit ] || exec echo "$commit"
dir=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/released/$commit

mkdir -p "$dir"
dir=$(cd "$dir" && pwd)
exec 9>"$dir/lock"
flock 9
if [ ! -x "$dir/isotherm" ]; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "scripts/released.sh: this clone lacks the released commit $commit: call 'git fetch --unshallow'" >&2
        exit 1
    fi
    echo "building the released commit $commit, once" >&2
    mkdir -p "$dir/source"
    git archive "$commit" | tar -x -C "$dir/source"
    # A target directory of its own, or the release would replace the binary under test.
    MAKEFLAGS='' CARGO_TARGET_DIR=$dir/target CARGO_INCREMENTAL=0 CARGO_PROFILE_RELEASE_DEBUG=0 \
        make -C "$dir/source" binary >&2
    mv "$dir/target/release/isotherm" "$dir/isotherm"
    rm -rf "$dir/source" "$dir/target"
fi
echo "$dir/isotherm"
