#!/bin/bash
# Generates the stubs of the packages for Python and TypeScript from kv.proto. With --check it only compares them.
set -euo pipefail
cd "$(dirname "$0")/.."
case "$*" in
'' | --check) ;;
*)
    echo "usage: $0 [--check]" >&2
    exit 2
    ;;
esac

scripts/deps.sh package-tools
scripts/deps.sh node
scripts/deps.sh --node-modules client/typescript
python=$(scripts/deps.sh --dir package-tools)/oldest/bin/python
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
mkdir "$out/python" "$out/typescript"

# A set of descriptors has no comments, so a change of only a comment leaves the stubs as they are. Python gets the
# messages for the details of errors from a library, which also has their definitions.
libraries=$("$python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
protos=(isotherm/v1/kv.proto google/rpc/status.proto google/rpc/error_details.proto)
"$python" -m grpc_tools.protoc -I crates/proto/proto -I "$libraries" --include_imports \
    --descriptor_set_out="$out/descriptors" "${protos[@]}"
"$python" -m grpc_tools.protoc --descriptor_set_in="$out/descriptors" \
    --python_out="$out/python" --pyi_out="$out/python" isotherm/v1/kv.proto
"$python" -m grpc_tools.protoc --descriptor_set_in="$out/descriptors" \
    --plugin=client/typescript/node_modules/.bin/protoc-gen-es \
    --es_out="$out/typescript" --es_opt=target=ts,import_extension=js "${protos[@]}"

# A program may have generated isotherm.v1 from another version of kv.proto. In the default pool the two would collide.
sed -i -e 's/_descriptor_pool\.Default()/_descriptor_pool.DescriptorPool()/' \
    -e "s/'isotherm\.v1\.kv_pb2'/'isotherm_client._stubs.kv_pb2'/" "$out/python/isotherm/v1/kv_pb2.py"

py=client/python/src/isotherm_client/_stubs
ts=client/typescript/src/stubs
if [ $# = 0 ]; then
    cp "$out"/python/isotherm/v1/* $py/
    rm -rf $ts
    cp -r "$out/typescript" $ts
elif ! diff -rq --exclude='__*' "$out/python/isotherm/v1" $py || ! diff -rq "$out/typescript" $ts; then
    echo "the stubs do not match kv.proto: run scripts/package-stubs.sh" >&2
    exit 1
fi
