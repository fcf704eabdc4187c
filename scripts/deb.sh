#!/bin/sh
# Packs the binary BIN, its services and their settings as isotherm_VERSION_ARCH.deb in the current directory, or OUT.
# It uses dpkg-deb, which every Debian system has: cargo-deb would first have to be compiled.
set -eu

BIN=${BIN:?"the path of the isotherm binary"}
OUT=$(realpath -m "${OUT:-.}")
cd "$(dirname "$0")/.."
version=$("$BIN" version -o table | cut -d' ' -f2)
arch=$(dpkg --print-architecture)
# The version of the C library that the binary needs at least.
glibc=$(strings "$BIN" | grep -oE '^GLIBC_2\.[0-9]+$' | sort -Vu | tail -1 | cut -d_ -f2)

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
install -D -m 755 "$BIN" "$root/usr/bin/isotherm"
mkdir -p "$OUT"
debug=$OUT/isotherm_${version}_${arch}.debug
objcopy --only-keep-debug "$BIN" "$debug"
objcopy --strip-debug --add-gnu-debuglink="$debug" "$root/usr/bin/isotherm"
install -D -m 644 -t "$root/lib/systemd/system" deploy/systemd/isotherm-meta.service deploy/systemd/isotherm-node.service \
    deploy/systemd/isotherm-backup.service
install -D -m 640 -t "$root/etc/isotherm" deploy/debian/meta.env deploy/debian/node.env deploy/debian/backup.env
install -D -m 644 LICENSE "$root/usr/share/doc/isotherm/copyright"
install -m 644 NOTICE "$root/usr/share/doc/isotherm/NOTICE"
mkdir -p "$root/usr/share/bash-completion/completions"
"$BIN" completions bash >"$root/usr/share/bash-completion/completions/isotherm"
install -D -m 755 -t "$root/DEBIAN" deploy/debian/postinst deploy/debian/prerm
printf '%s\n' /etc/isotherm/meta.env /etc/isotherm/node.env /etc/isotherm/backup.env >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<END
Package: isotherm
Version: $version
Architecture: $arch
Maintainer: Isotherm <isotherm@localhost>
Installed-Size: $(du -ks "$root" | cut -f1)
Depends: libc6 (>= ${glibc:-2.36}), libgcc-s1, libstdc++6, ca-certificates
Section: database
Priority: optional
Description: durable, replicated, range-partitioned key-value store
 Nodes, members of the meta service, and the command to administer them.
END
dpkg-deb --root-owner-group --build "$root" "$OUT/isotherm_${version}_${arch}.deb"
