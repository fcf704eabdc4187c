#!/bin/bash
# Compiles jemalloc's static library once for all target directories, profiles and clones of this user. The crate
# tikv-jemalloc-sys links the file that JEMALLOC_OVERRIDE names. Without that variable it compiles its own for each profile.
#
#   scripts/jemalloc.sh           builds the library if it is missing
#   scripts/jemalloc.sh --path    prints the path of the library, and builds nothing
#
# The name of its directory contains a hash of the crate's version, the host, the page size and the options.
set -euo pipefail
cd "$(dirname "$0")/.."

crate=tikv-jemalloc-sys
version=$(sed -n "/^name = \"$crate\"/{n;s/version = \"\(.*\)\"/\1/p}" Cargo.lock)

# These are the options and flags that the crate's build script chooses for these features in a release build.
features=background_threads,background_threads_runtime_support,default,stats,unprefixed_malloc_on_supported_platforms
options=(
    "--with-version=${version#*+}" --disable-cxx --enable-doc=no --enable-shared=no --with-private-namespace=_rjem_
    --enable-stats "--with-malloc-conf=background_thread:true${JEMALLOC_SYS_WITH_MALLOC_CONF:+,$JEMALLOC_SYS_WITH_MALLOC_CONF}"
    ${JEMALLOC_SYS_WITH_LG_PAGE:+"--with-lg-page=$JEMALLOC_SYS_WITH_LG_PAGE"}
    ${JEMALLOC_SYS_WITH_LG_HUGEPAGE:+"--with-lg-hugepage=$JEMALLOC_SYS_WITH_LG_HUGEPAGE"}
    ${JEMALLOC_SYS_WITH_LG_QUANTUM:+"--with-lg-quantum=$JEMALLOC_SYS_WITH_LG_QUANTUM"}
    ${JEMALLOC_SYS_WITH_LG_VADDR:+"--with-lg-vaddr=$JEMALLOC_SYS_WITH_LG_VADDR"}
    "CC=${CC:-cc}" "CFLAGS=-O3 -ffunction-sections -fdata-sections -fPIC -g1 -fno-omit-frame-pointer ${CFLAGS:-}"
)

key=$(printf '%s\n' "$version" "$(uname -sm)" "$(getconf PAGESIZE)" "${options[@]}" | sha256sum | cut -c1-12)
dir=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/jemalloc/${version%+*}-$key
library=$dir/libjemalloc_pic.a
[ "${1:-}" != --path ] || exec echo "$library"

mkdir -p "$dir"
exec 9>"$dir/lock"
flock 9
[ ! -e "$library" ] || exit 0

selected=$(cargo tree --color never --locked --workspace --invert $crate --depth 0 --format '{f}')
if [ "$selected" != $features ]; then
    echo "$0: the options in this script do not fit the features of $crate: $selected" >&2
    exit 1
fi
manifest=$(cargo metadata --locked --format-version 1 --filter-platform "$(rustc -vV | sed -n 's/^host: //p')" |
    grep -o "\"manifest_path\":\"[^\"]*/${crate}[^\"]*" | cut -d '"' -f 4)

build=$(mktemp -d "$dir/build.XXXXXX")
trap 'rm -rf "$build"' EXIT
trap 'exit 130' INT TERM
cp -R "${manifest%/*}"/{jemalloc/.,configure/configure} "$build"

compile() {
    # The variables of a calling make, such as PREFIX, are not meant for jemalloc.
    unset MAKEFLAGS
    # The first make compiles every file only to list its symbols, which needs no optimization.
    sh configure "${options[@]}" &&
        make -j "$(nproc)" EXTRA_CFLAGS='-O0 -g0' include/jemalloc/internal/private_namespace.h &&
        make -j "$(nproc)" lib/libjemalloc_pic.a
}

echo "compiling jemalloc, once for all profiles and clones; the library goes to $dir" >&2
if ! (cd "$build" && compile) >"$dir/log" 2>&1; then
    tail -n 30 "$dir/log" >&2
    echo "jemalloc could not be compiled; the whole output is in $dir/log" >&2
    exit 1
fi
mv "$build/lib/libjemalloc_pic.a" "$library"
