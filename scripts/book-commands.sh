#!/bin/bash
# Runs every command of BIN against a new cluster, and writes them with their output to docs/book/commands.md.
set -euo pipefail

BIN=$(realpath "${BIN:?"the path of the isotherm binary"}")
PAGE=$(realpath "$(dirname "$0")/../docs/book")/commands.md
WORK=$(mktemp -d)
trap '"$BIN" down --dir "$WORK/cluster" >/dev/null 2>&1 || true; rm -rf "$WORK"' EXIT
cd "$WORK"
export ISOTHERM_OUTPUT=table

# Prints a chapter: its title, and each of the following commands with the beginning of its output.
chapter() {
    printf '\n## %s\n\n```console\n' "$1"
    for command in "${@:2}"; do
        echo "\$ isotherm $command"
        # shellcheck disable=SC2086
        "$BIN" $command >output 2>&1 || { echo "isotherm $command: $(cat output)" >&2; exit 1; }
        sed "s,$WORK/,,g; s/ *\$//; 15s/.*/…/; 15q" output
    done
    echo '```'
}

seq 3000 | awk '{ printf "order/%s/%04d\t%.2f\n", $1 % 3 ? "east" : "west", $1, $1 % 97 + 0.5 }' >orders.tsv
exec >page.md
cat <<'END'
# Commands

`make book-commands` runs these commands against a new cluster and records their output. `isotherm COMMAND --help` lists
all flags. Three commands run until they are stopped: `meta` and `node` ([production](production.md)), and
[`console`](console.md).
END
chapter "Start a local cluster" version "up --detach --secure --dir cluster --nodes 4 --ranges 1"
export ISOTHERM_CERTS=cluster/certs/admin
chapter Settings "config set scheduler.enabled false" "config show"
chapter Keys "put greeting hello" "get greeting" "cas greeting hello goodbye" "incr visits" scan "delete greeting" \
    "import orders.tsv" "export --prefix order/west/000"
chapter Indexes "index create revenue --prefix order/ --fn count,sum --group-by split:/:2"
sleep 5
chapter Totals "index list" "index show revenue" "aggregate --prefix order/ --fn count,sum --group-by split:/:2 --explain" \
    "top revenue" "index drop revenue"
chapter Load "bench put --seconds 12 --rate 500 --accept-delays" "hot --once" heatmap
chapter Health status "healthcheck 127.0.0.1:8400" "upgrade status" "upgrade finalize"
chapter Ranges "range split order/west" "range list" "range show r1" "range explain r1" "range merge r1 --wait" \
    "range transfer-leader r1 --to n2" "range move r1 --from n1 --to n4 --wait" "range checksum --all" \
    "operation list" "operation show 1"
chapter Nodes "node list" "node show n2" "node can-stop n2" "node drain n2" "node undrain n2" \
    "node decommission n1 --wait"
chapter Backups "backup create backups/monday --prefix order/" "put order/east/3001 5" \
    "backup create backups/tuesday --prefix order/ --base backups/monday" "backup list backups" \
    "backup show backups/tuesday" "backup verify backups/tuesday --deep" "restore backups/tuesday --into copy/" \
    "backup prune backups --keep 1 --yes"
chapter Certificates "cert create-ca pki/ca" "cert create-node db1.example.com --ca pki/ca --out pki/db1" \
    "cert create-client shop --ca pki/ca --out pki/shop" "cert list pki" "cert verify pki/db1" "cert reload"
chapter Users "user create shop" "grant shop write --prefix order/" "token create shop --out shop" "user list" \
    "token list"
token=$("$BIN" token list | awk 'NR == 2 { print $1 }')
chapter "Take rights back" "token revoke $token" "revoke shop write --prefix order/" "user drop shop"
chapter "Stop the cluster" "down --dir cluster" "debug dump cluster/node-2" "completions bash"
cp page.md "$PAGE"
