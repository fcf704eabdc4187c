#!/bin/sh
# Installs the libraries that crates/serve/redis/tests/clients pins, if they are missing, and prints their directory.
set -eu
cd "$(dirname "$0")/.."

clients=crates/serve/redis/tests/clients
command -v npm >/dev/null 2>&1 || scripts/install-packages.sh nodejs npm >&2
if ! printf 'v20.19.0\n%s\n' "$(node --version)" | sort --version-sort --check=quiet; then
    echo "please install Node.js 20.19 or newer: the Redis clients do not support $(node --version)" >&2
    exit 1
fi
python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/install-packages.sh python3-venv >&2
versions=$(python3 -V | cat - $clients/requirements.txt $clients/package-lock.json | sha256sum | cut -c1-12)
dir=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/redis-libraries/$versions
mkdir -p "$dir"
exec 9>"$dir/lock"
flock 9
if [ ! -e "$dir/complete" ]; then
    echo "installing the libraries of $clients into $dir"
    python3 -m venv --clear "$dir/python"
    "$dir/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --no-deps --no-compile \
        --requirement $clients/requirements.txt
    cp $clients/package.json $clients/package-lock.json "$dir/"
    npm ci --loglevel error --ignore-scripts --no-audit --no-fund --prefix "$dir"
    touch "$dir/complete"
fi >&2
echo "$dir"
