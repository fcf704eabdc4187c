#!/bin/bash
# Writes the files of a release of the binary BIN into the directory OUT: the Debian package, the debug information, a
# tarball and the wheels.
set -euo pipefail
BIN=$(realpath -e "${BIN:?"the path of the isotherm binary"}")
OUT=$(realpath -m "${OUT:?"the directory for the release"}")
cd "$(dirname "$0")/.."

stage=$(mktemp -d -t isotherm-release.XXXXXX)
trap 'rm -rf "$stage"' EXIT
files=$stage/files
BIN=$BIN OUT=$files scripts/deb.sh
# The tarball and the wheel take the stripped binary of the package, so that one file of debug information fits all three.
dpkg-deb --extract "$files"/*.deb "$stage/root"
name=isotherm-$(dpkg-deb --field "$files"/*.deb Version)-linux-$(uname -m)
mv "$stage/root/usr" "$stage/$name"
tar --create --gzip --owner=0 --group=0 --numeric-owner --file "$files/$name.tar.gz" --directory "$stage" "$name"
BIN=$stage/$name/bin/isotherm OUT=$files scripts/wheels.sh

install -D -m 644 -t "$OUT" "$files"/*
ls -1 "$OUT"/*
