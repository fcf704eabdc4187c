#!/bin/sh
# Runs a command with tests, and then lists those that were skipped: the runner counts them as passed and hides their
# output. With ISOTHERM_PRIVILEGED=1 it fails if a reason is the lack of root, of mounts,
# or of a program that `make test` installs for root.
set -u
ISOTHERM_SKIPS_FILE=$(mktemp) || exit 1
export ISOTHERM_SKIPS_FILE
trap 'rm -f "$ISOTHERM_SKIPS_FILE"' EXIT
"$@"
code=$?
sort -u "$ISOTHERM_SKIPS_FILE" | awk '{ print "SKIPPED: " $0 } END { print "tests skipped on this machine: " NR }'
unprivileged='needs root|must be root|loop devices?|mount|not permitted|permission denied|nft|iptables|ip|nsenter|strace|mkfs.ext4'
if [ "${ISOTHERM_PRIVILEGED:-0}" != 0 ] && grep -qiwE "$unprivileged" "$ISOTHERM_SKIPS_FILE"; then
    echo "ISOTHERM_PRIVILEGED is set, but tests were skipped for lack of root, mounts or programs for faults" >&2
    exit 1
fi
exit $code
