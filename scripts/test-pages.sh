#!/bin/bash
# Starts a cluster and tests its console in Chromium (crates/serve/console/tests/pages.mjs). PICTURE=FILE keeps a picture of
# the heat map.
set -euo pipefail
cd "$(dirname "$0")/.."

BIN=${BIN:?"the path of the isotherm binary"}
PORT=${PAGES_PORT:-27900}
LIBRARIES=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/pages
CHROMIUM=$(command -v chromium || command -v google-chrome || true)
if [ -z "$CHROMIUM" ]; then
    scripts/install-packages.sh chromium
    CHROMIUM=$(command -v chromium)
fi
# A version that this test was written for; its own browser is not downloaded.
[ -d "$LIBRARIES/node_modules/playwright-core" ] || npm install --silent --prefix "$LIBRARIES" playwright-core@1.56

CLUSTER=$(mktemp -d /tmp/isotherm-pages.XXXXXX)
TEST=$(mktemp -d "$LIBRARIES/test.XXXXXX")
cleanup() {
    "$BIN" down --dir "$CLUSTER" >/dev/null 2>&1 || true
    rm -rf "$CLUSTER" "$TEST"
}
trap cleanup EXIT
"$BIN" up --detach --dir "$CLUSTER" --base-port "$PORT" --nodes 3 --ranges 4
# Node.js looks for libraries in the folders above the test.
cp crates/serve/console/tests/pages.mjs "$TEST/"
export BIN CHROMIUM CLUSTER ISOTHERM_META=127.0.0.1:$PORT CONSOLE=http://127.0.0.1:$((PORT + 1010))
export PICTURE=${PICTURE:+$(realpath -m "$PICTURE")}
node --test --test-concurrency=1 "$TEST/pages.mjs"
