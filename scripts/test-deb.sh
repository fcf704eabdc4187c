#!/bin/bash
# Installs the package of BIN on a new Debian system, boots that in a container with a network of its own, and reloads,
# stops and starts the services while clients write. No client may see an error. Needs root.
# The other files of a release are built too, and the tarball is tried on that system.
set -euo pipefail
cd "$(dirname "$0")/.."

PACKAGES=systemd,dbus,ca-certificates
BASE=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/debian-root-${PACKAGES//,/-}
[ "$(id -u)" = 0 ] || { echo "only root can boot the container of this test" >&2; exit 1; }
scripts/deps.sh containers
if [ ! -d "$BASE" ]; then
    rm -rf "$BASE.new"
    debootstrap --variant=minbase --include=$PACKAGES "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$BASE.new"
    mv "$BASE.new" "$BASE"
fi
ROOT=$(mktemp -d /tmp/isotherm-deb.XXXXXX)
trap 'rm -rf --one-file-system "$ROOT"' EXIT
cp -a "$BASE/." "$ROOT"
OUT=$ROOT/root scripts/release.sh

cat >"$ROOT/root/test.sh" <<'END'
set -eux
dpkg -i /root/isotherm_*.deb
tar -xzf /root/isotherm-*.tar.gz --strip-components=1 -C /opt
/opt/bin/isotherm version
cmp /opt/bin/isotherm /usr/bin/isotherm
cmp /opt/share/doc/isotherm/NOTICE /usr/share/doc/isotherm/NOTICE
sed -i 's/_NODES=1/_NODES=3/' /etc/isotherm/meta.env
# Two more nodes with the same restrictions, in place of other machines.
for n in 2 3; do
    sed "s,isotherm/node,&$n," /lib/systemd/system/isotherm-node.service >/etc/systemd/system/isotherm-node$n.service
    sed "s/:7410/:741$n/" /etc/isotherm/node.env >/etc/isotherm/node$n.env
done
systemctl daemon-reload
nodes="isotherm-node isotherm-node2 isotherm-node3"
systemctl start isotherm-meta $nodes
isotherm put first row --timeout 30s
isotherm bench put --presplit 4 --rate 500 --accept-delays --seconds 600 -o json >/root/bench.json &
systemctl reload isotherm-meta $nodes
for unit in $nodes isotherm-meta; do
    sleep 4
    [ "$(systemctl show --value -p NRestarts $unit)" = 0 ]
    systemctl is-active $unit
    systemctl stop $unit
    [ "$(systemctl show --value -p Result $unit)" = success ]
    systemctl start $unit
done
sleep 4
kill -INT $!
wait $! || [ $? = 130 ]
grep -o '"ops":[1-9][0-9]*' /root/bench.json
grep -o '"errors":0' /root/bench.json
# A wrong setting ends the service, and systemd does not start it again.
echo ISOTHERM_LABEL=no-value >>/etc/isotherm/node3.env
systemctl restart isotherm-node3 || true
systemctl is-failed isotherm-node3
touch /root/passed
END
cat >"$ROOT/etc/systemd/system/test.service" <<'END'
[Unit]
SuccessAction=poweroff
FailureAction=poweroff
[Service]
Type=oneshot
ExecStart=/bin/sh /root/test.sh
StandardOutput=file:/root/test.log
END
timeout 300 systemd-nspawn --quiet --directory "$ROOT" --register=no --keep-unit --private-network --console=passive \
    --boot systemd.unit=test.service
cat "$ROOT/root/test.log"
[ -f "$ROOT/root/passed" ] || { journalctl --root "$ROOT" --no-pager --lines 50; exit 1; }
