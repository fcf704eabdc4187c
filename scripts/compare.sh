#!/bin/bash
# Compares Isotherm with other systems under the same loads (benches/src/bin/compare/). Prints a table, and writes
# compare.json and compare.svg.
#
# PEERS: the systems to compare with: etcd, postgres, redis and nats, separated by commas. One that is not installed, and
# cannot be, is skipped.
# QUICK=1: three rounds of three seconds instead of five of six.
set -euo pipefail
cd "$(dirname "$0")/.."

BIN=${BIN:?"the path of the isotherm binary"}
PEERS=${PEERS:-etcd,postgres,redis,nats}
QUICK=${QUICK:-}
# Debian installs nats-server there.
PATH=$PATH:/usr/sbin

has() {
    case $1 in
    postgres) compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null ;;
    etcd) command -v etcd >/dev/null ;;
    *) command -v "$1-server" >/dev/null ;;
    esac
}
installed=
for peer in ${PEERS//,/ }; do
    case $peer in
    postgres) package=postgresql ;;
    etcd | redis | nats) package=$peer-server ;;
    *) echo "PEERS: there is no comparison with $peer, only with etcd, postgres, redis and nats" >&2 && exit 2 ;;
    esac
    if has "$peer" || { [ "$(id -u)" = 0 ] && scripts/install-packages.sh "$package" && has "$peer"; }; then
        installed=$installed${installed:+,}$peer
    else
        echo "SKIPPED: $peer (Debian's package $package)" >&2
    fi
done
[ -n "$installed" ] || exit 0

TOOLS=$(dirname "$BIN")
echo "One sync on this disk: $("$TOOLS/disk-sync")"
exec "$TOOLS/compare" --peers "$installed" --rounds "${BENCH_ROUNDS:-$([ -n "$QUICK" ] && echo 3 || echo 5)}" \
    --seconds "${BENCH_SECONDS:-$([ -n "$QUICK" ] && echo 3 || echo 6)}" --out "${OUT:-compare.json}" \
    --chart "${CHART:-compare.svg}"
