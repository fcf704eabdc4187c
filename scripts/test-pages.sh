#!/bin/bash
# Tests the console in Chromium with the files of crates/serve/console/tests, or with those that the arguments name, such as
# diagnosis.mjs. PICTURE=FILE keeps a picture of the page Load. With PAGES_DIR=crates/serve/console/pages, the tests that
# start a cluster of their own without certificates use these pages instead of those in the binary.
# ONLY=PATTERN selects tests by their names.
set -euo pipefail
cd "$(dirname "$0")/.."

BIN=${BIN:?"the path of the isotherm binary"}
PORT=${PAGES_PORT:-27900}
LIBRARIES=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/pages
CHROMIUM=$(command -v chromium || command -v google-chrome || true)
if [ -z "$CHROMIUM" ]; then
    scripts/deps.sh chromium
    CHROMIUM=$(command -v chromium)
fi
scripts/deps.sh node certutil
# A version that this test was written for; its own browser is not downloaded.
[ -d "$LIBRARIES/node_modules/playwright-core" ] || npm install --silent --prefix "$LIBRARIES" playwright-core@1.56

CLUSTER=$(mktemp -d /tmp/isotherm-pages.XXXXXX)
TEST=$(mktemp -d "$LIBRARIES/test.XXXXXX")
cleanup() {
    "$BIN" down --dir "$CLUSTER" >/dev/null 2>&1 || true
    rm -rf "$CLUSTER" "$TEST"
}
trap cleanup EXIT
# Node.js looks for libraries in the folders above the test.
cp crates/serve/console/tests/*.mjs "$TEST/"
export BIN CHROMIUM CLUSTER ISOTHERM_META=127.0.0.1:$PORT CONSOLE=http://127.0.0.1:$((PORT + 1010))
export PICTURE=${PICTURE:+$(realpath -m "$PICTURE")}
export DIAGNOSIS_PORT=$((PORT + 60))
[ $# -gt 0 ] || set -- freshness.mjs charts.mjs usage.mjs sign-in.mjs diagnosis.mjs pages.mjs
status=0
for file in "$@"; do
    # The other tests start their own clusters.
    [ "$file" != pages.mjs ] || "$BIN" up --detach --dir "$CLUSTER" --base-port "$PORT" --nodes 3 --ranges 4
    node --test --test-concurrency=1 ${ONLY:+--test-name-pattern="$ONLY"} "$TEST/$file" || status=1
done
exit "$status"
