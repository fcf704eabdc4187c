#!/bin/sh
# Fails unless Node.js 20.19 or newer and npm are there. For root, it installs those of Debian if they are missing.
set -eu
cd "$(dirname "$0")/.."

has() { command -v node >/dev/null 2>&1 && command -v npm >/dev/null 2>&1; }

has || [ "$(id -u)" != 0 ] || scripts/install-packages.sh nodejs npm >&2
if ! has || ! printf 'v20.19.0\n%s\n' "$(node --version)" | sort --version-sort --check=quiet; then
    echo "please install Node.js 20.19 or newer, with npm" >&2
    exit 1
fi
