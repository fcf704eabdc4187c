#!/bin/sh
# Runs a command so that it can create network namespaces and cut the links between them.
#
# Root can do that anyway. Any other user is root in a user namespace, which has a network and mounts of its own and no
# right on the machine (user_namespaces(7)). Where the kernel forbids that, the command runs as it is, and skips the faults.
set -eu
# ip and nft are not in the path of most users.
PATH=$PATH:/usr/sbin:/sbin
isolated='unshare --map-root-user --net --mount'
if [ "$(id -u)" = 0 ] || ! command -v ip >/dev/null || ! $isolated true 2>/dev/null; then
    exec "$@"
fi
echo "not root: this runs in a user namespace" >&2
# ip keeps the names of namespaces in /run.
exec $isolated sh -c 'mount -t tmpfs tmpfs /run && ip link set lo up && exec "$@"' sh "$@"
