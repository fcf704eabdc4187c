#!/bin/bash
# Makes, checks, restores and deletes backups in a bucket of SeaweedFS. Its program `weed` comes from the PATH or conda-forge.
set -euo pipefail
cd "$(dirname "$0")/.."

BIN=${BIN:?"the path of the isotherm binary"}
PORT=${S3_PORT:-27950}
scripts/deps.sh weed || exec scripts/skip.sh "weed (SeaweedFS) is not installed"
PATH=$(scripts/deps.sh --dir tools):$PATH
DIR=$(mktemp -d /tmp/isotherm-s3.XXXXXX)
mkdir "$DIR/store"
cat >"$DIR/s3.json" <<'JSON'
{"identities": [{"name": "test", "credentials": [{"accessKey": "test", "secretKey": "test"}],
                 "actions": ["Admin", "Read", "Write", "List"]}]}
JSON
# Its master, volume and filer need ports of their own. Their default gRPC ports would be among those of outgoing connections.
weed server -ip 127.0.0.1 -dir "$DIR/store" -master.port $((PORT + 1)) -volume.port $((PORT + 2)) \
    -filer.port $((PORT + 3)) -s3 -s3.port "$PORT" -s3.config "$DIR/s3.json" -volume.max 20 \
    -master.port.grpc $((PORT + 4)) -volume.port.grpc $((PORT + 5)) -filer.port.grpc $((PORT + 6)) -s3.port.grpc $((PORT + 7)) \
    -master.telemetry=false -s3.port.iceberg 0 >"$DIR/weed.log" 2>&1 &
STORE=$!
cleanup() {
    "$BIN" down --dir "$DIR/cluster" >/dev/null 2>&1 || true
    kill "$STORE" && wait "$STORE" || true
    rm -rf "$DIR"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

export AWS_ENDPOINT_URL=http://127.0.0.1:$PORT AWS_ALLOW_HTTP=true AWS_REGION=us-east-1
export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test
export ISOTHERM_META=127.0.0.1:$((PORT + 10))
create_bucket() { curl -sf --max-time 30 --aws-sigv4 aws:amz:us-east-1:s3 --user test:test -X PUT "$AWS_ENDPOINT_URL/backups"; }
deadline=$((SECONDS + 120))
until create_bucket; do
    if ! kill -0 "$STORE" || [ $SECONDS -gt $deadline ]; then
        cat "$DIR/weed.log" >&2
        echo "SeaweedFS did not start" >&2
        exit 1
    fi
    sleep 0.2
done
"$BIN" up --detach --dir "$DIR/cluster" --base-port $((PORT + 10)) --nodes 1 --replicas 1 --ranges 3 >/dev/null

expect() { # arguments: exit code, command
    local expected=$1 code=0
    shift
    echo "$ isotherm $*"
    "$BIN" "$@" || code=$?
    [ "$code" = "$expected" ] || { echo "exit code $code instead of $expected" >&2; exit 1; }
}
seq 1 100000 | awk '{ printf "row/%06d\tvalue %d\n", $1, $1 }' >"$DIR/rows.tsv"
expect 0 import "$DIR/rows.tsv"
expect 0 backup create s3://backups/cluster/monday
expect 5 backup create s3://backups/cluster/monday
expect 0 delete row/000001
expect 0 put row/000002 changed
expect 0 backup create s3://backups/cluster/tuesday --base s3://backups/cluster/monday
expect 0 backup list s3://backups/cluster
expect 0 backup verify s3://backups/cluster/tuesday --deep
expect 0 restore s3://backups/cluster/tuesday --overwrite --yes
expect 4 get row/000001
expect 0 backup prune s3://backups/cluster --keep 1 --yes
expect 0 backup create s3://backups/cluster/wednesday
expect 0 backup prune s3://backups/cluster --keep 1 --yes
expect 4 backup verify s3://backups/cluster/monday
expect 0 backup follow s3://backups/continuous --once
expect 0 put row/000002 later
expect 0 backup follow s3://backups/continuous --once
expect 0 backup verify s3://backups/continuous --deep
expect 0 restore s3://backups/continuous --latest --into copy/
[ "$("$BIN" get copy/row/000002)" = later ]
expect 1 backup create s3://no-such-bucket/monday
echo "backups in a bucket work"
