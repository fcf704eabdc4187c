#!/bin/bash
# Writes two wheels into the directory OUT: `isotherm`, which installs the binary BIN, and `isotherm-client`.
set -euo pipefail
BIN=$(realpath -e "${BIN:?"the path of the isotherm binary"}")
OUT=$(realpath -m "${OUT:?"the directory for the wheels"}")
cd "$(dirname "$0")/.."

scripts/deps.sh wheel-tools
PATH=$(scripts/deps.sh --dir wheel-tools)/python/bin:$PATH
stage=$(mktemp -d -t isotherm-wheels.XXXXXX)
trap 'rm -rf "$stage"' EXIT
build() { pip wheel --quiet --disable-pip-version-check --no-index --no-build-isolation --no-deps --wheel-dir "$2" "$1"; }

cp -r client/python "$stage/client"
cp LICENSE "$stage/client"
build "$stage/client" "$OUT"

install -D -m 755 "$BIN" "$stage/binary/isotherm"
cp deploy/wheel/pyproject.toml LICENSE NOTICE "$stage/binary"
VERSION=$("$BIN" version -o table | cut -d' ' -f2) build "$stage/binary" "$stage"
# auditwheel derives the platform tag from the versions of glibc and libstdc++ that the binary needs.
auditwheel repair --wheel-dir "$OUT" "$stage"/*.whl
