#!/bin/sh
# Compiles RocksDB's static library once for all target directories, profiles and clones of this user.
#
#   scripts/rocksdb.sh          builds the library if it is missing (about 10 minutes on two cores)
#   scripts/rocksdb.sh --dir    prints the directory of the library, and builds nothing
#
# The name of the directory contains a hash of everything that the machine code depends on: the crate's
# version and features, the host, the compiler and the flags. The library is built by the crate's own build
# script, in a target directory that is deleted afterwards.
set -eu
cd "$(dirname "$0")/.."

crate=librocksdb-sys
cargo=${CARGO:-cargo}
cache=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/rocksdb
host=$(uname -sm | tr ' ' '-')
compiler=${CXX:-c++}
# How much source text is compiled at once. More needs more memory, and leaves less to do side by side.
group_bytes=250000

# RocksDB chooses its CRC32C implementation at compile time; without these flags it computes the checksum in
# software. Every x86-64 processor since 2011 has the instructions, and the binary checks for them at its
# start.
flags=
case $host in
    *-x86_64) flags="-msse4.2 -mpclmul" ;;
esac
flags="$flags ${CXXFLAGS:-}"

version=$(awk -v crate="\"$crate\"" '$1 == "name" { found = ($3 == crate) } found && $1 == "version" { gsub(/"/, "", $3); print $3; exit }' Cargo.lock)
features=$(sed -n 's/^rocksdb = .*features = \(\[.*\]\).*/\1/p' Cargo.toml)
if [ -z "$version" ] || [ -z "$features" ]; then
    echo "scripts/rocksdb.sh: Cargo.lock has no $crate, or Cargo.toml no line 'rocksdb = … features = [ … ]'" >&2
    exit 1
fi
compiler_version=$($compiler --version 2>/dev/null | head -n 1 || true)
key=$(printf '%s\n' "$version" "$features" "$host" "$compiler $compiler_version" "$flags" | sha256sum | cut -c1-12)
dir=$cache/$version-$key

if [ "${1:-}" = --dir ]; then
    echo "$dir"
    exit 0
fi
[ -e "$dir/librocksdb.a" ] && exit 0

mkdir -p "$cache"
exec 9>"$cache/$key.lock"
flock 9
[ -e "$dir/librocksdb.a" ] && exit 0

build=$cache/$key.build
log=$cache/$key.log
rm -rf "$build"
mkdir -p "$build"
echo "compiling RocksDB $version, once for all clones; the library goes to $dir" >&2
started=$(date +%s)

# Without ROCKSDB_LIB_DIR the crate compiles its own sources. A copy of the crate is built whose list of
# sources names few files that include the others: most of the time goes into headers, and each file would read
# them again. RocksDB tests such a build itself (`make unity_test` in its sources). A package of its own around
# the copy keeps the workspace's Cargo.lock as it is; it starts from that file, so versions are the same.
mkdir -p "$build/package/src"
"$cargo" fetch --locked
cp -R "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$crate-$version" "$build/sources"
cp Cargo.lock "$build/package/"
: >"$build/package/src/lib.rs"
cat >"$build/package/Cargo.toml" <<EOF
[package]
name = "rocksdb-library"
edition = "2024"
[dependencies]
$(grep '^rocksdb = ' Cargo.toml)
[patch.crates-io]
$crate = { path = "../sources" }
[profile.release.package.$crate]
debug = false
[workspace]
EOF
(
    cd "$build/sources"
    while read -r source; do
        [ "$source" = util/build_version.cc ] || wc -c "rocksdb/$source"
    done <rocksdb_lib_sources.txt |
        awk -v limit=$group_bytes '
            { sub("^rocksdb/", "", $2) }
            groups == 0 || bytes + $1 > limit { groups++; bytes = 0; file = "group_" groups ".cc"; print file }
            { bytes += $1; print "#include \"" $2 "\"" >("rocksdb/" file) }' >groups
    mv groups rocksdb_lib_sources.txt
)
(
    unset ROCKSDB_LIB_DIR ROCKSDB_STATIC
    export CARGO_TARGET_DIR="$build/target" CXXFLAGS="$flags"
    cd "$build/package"
    exec "$cargo" build --release -p "$crate"
) >"$log" 2>&1 9>&- &
pid=$!
trap 'kill $pid 2>/dev/null || true; wait $pid 2>/dev/null || true; rm -rf "$build"' EXIT
trap 'exit 130' INT TERM

total=$(wc -l <"$build/sources/rocksdb_lib_sources.txt")
progress() {
    ready=$(find "$build/target" -path "*/$crate-*/out/*.o" 2>/dev/null | wc -l)
    seconds=$(($(date +%s) - started))
    printf 'RocksDB: %d of %d groups of files compiled after %d min %02d s' "$ready" "$total" $((seconds / 60)) $((seconds % 60))
}
said=$started
while kill -0 $pid 2>/dev/null; do
    sleep 2
    if [ -t 2 ]; then
        printf '\r%s ' "$(progress)" >&2
    elif [ $(($(date +%s) - said)) -ge 60 ]; then
        said=$(date +%s)
        printf '%s\n' "$(progress)" >&2
    fi
done
[ -t 2 ] && echo >&2
if ! wait $pid; then
    tail -n 30 "$log" >&2
    echo "RocksDB could not be compiled; the whole output is in $log" >&2
    exit 1
fi

library=$(find "$build" -path "*/$crate-*/out/librocksdb.a" | head -n 1)
rm -rf "$dir.new"
mkdir -p "$dir.new"
cp "$library" "$dir.new/librocksdb.a"
printf '%s\n' "version $version" "features $features" "compiler $compiler_version" "flags $flags" >"$dir.new/built-from"
rm -rf "$dir"
mv "$dir.new" "$dir"
seconds=$(($(date +%s) - started))
echo "RocksDB $version compiled in $((seconds / 60)) min $((seconds % 60)) s" >&2
