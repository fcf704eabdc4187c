#!/bin/sh
# Provides RocksDB's static library for the tests and the demo in seconds, from conda-forge's build of the same version.
# That build computes CRC32C in software, so nothing that is measured or packaged links it.
#
#   scripts/rocksdb-prebuilt.sh          prepares the library if it is missing
#   scripts/rocksdb-prebuilt.sh --dir    prints the directory of the library, and prepares nothing
#
# It needs micromamba and Debian's packages on x86-64. Otherwise, and with ISOTHERM_COMPILE_ROCKSDB=1,
# scripts/rocksdb.sh compiles the library.
set -eu
cd "$(dirname "$0")/.."

version=11.8.1
rocksdb=rocksdb=$version=h5280e37_1_default
# That build needs a newer C++ library than Debian 12 has.
cxx_library=libstdcxx-devel_linux-64=14.4.0=ha5b54cb_107

is_usable() {
    [ "${ISOTHERM_COMPILE_ROCKSDB:-0}" = 0 ] && [ "$(uname -sm)" = "Linux x86_64" ] &&
        command -v micromamba && command -v apt-get &&
        grep -A 1 '^name = "librocksdb-sys"' Cargo.lock | grep -F "+$version\""
}
is_usable >/dev/null || exec scripts/rocksdb.sh "$@"

dir=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/rocksdb/prebuilt-$(sha256sum scripts/rocksdb-prebuilt.sh | cut -c1-12)
if [ "${1:-}" = --dir ]; then
    echo "$dir"
    exit 0
fi
mkdir -p "$dir"
exec 9>"$dir/lock"
flock 9
[ -e "$dir/librocksdb.a" ] && exit 0

build=$(mktemp -d "$dir/build.XXXXXX")
trap 'rm -rf "$build"' EXIT
trap 'exit 130' INT TERM

# Of these kinds of compression Isotherm uses only zstd, but the build refers to all. LZ4 comes from the crate lz4-sys.
download_compressors() { apt-get download -qq libsnappy-dev libzstd-dev zlib1g-dev; }

download() {
    micromamba create -y -p "$PWD/conda" --override-channels -c conda-forge --no-deps "$rocksdb" "$cxx_library" || return
    download_compressors || { apt-get update -qq && download_compressors; } || return
    for package in ./*.deb; do
        dpkg-deb --extract "$package" . || return
    done
}

# Links everything into one object that exports RocksDB's C interface. So programs need no library path, and this copy
# of zstd does not replace the one that backups use.
combine() {
    ld --relocatable --force-group-allocation --strip-debug --undefined rocksdb_open -o rocksdb.o conda/lib/librocksdb.a \
        usr/lib/*/libsnappy.a usr/lib/*/libzstd.a usr/lib/*/libz.a conda/lib/gcc/*/*/libstdc++.a &&
        objcopy --wildcard --keep-global-symbol 'rocksdb_*' rocksdb.o &&
        ar crs librocksdb.a rocksdb.o
}

echo "downloading RocksDB $version for tests; the library goes to $dir" >&2
if (cd "$build" && download && combine) >"$dir/log" 2>&1; then
    mv "$build/librocksdb.a" "$dir/"
else
    echo "that failed, so RocksDB is compiled instead; the output is in $dir/log" >&2
    scripts/rocksdb.sh
    ln -sf "$(scripts/rocksdb.sh --dir)/librocksdb.a" "$dir/"
fi
