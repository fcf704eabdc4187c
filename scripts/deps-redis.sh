#!/bin/sh
# Installs Debian's redis-cli and redis-benchmark if they are missing; with --server also redis-server.
set -eu
cd "$(dirname "$0")/.."

dir=$(scripts/tools.sh --dir)
has() { PATH=$dir:$PATH command -v "$1" >/dev/null 2>&1; }

if ! has redis-cli || ! has redis-benchmark; then
    scripts/install-packages.sh redis-tools
fi
if [ "${1:-}" = --server ] && ! has redis-server; then
    # The server is in redis-tools too, as a program that acts by the name it is called with. The package redis-server
    # adds this link, but also starts a service.
    has redis-check-rdb || scripts/install-packages.sh redis-tools
    scripts/tools.sh
    ln -sf "$(command -v redis-check-rdb)" "$dir/redis-server"
fi
