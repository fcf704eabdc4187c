#!/bin/bash
# Builds the packages for Python and TypeScript, installs them outside of the checkout, and runs client/tests, which
# start their own clusters. Arguments go to pytest.
#
#   ISOTHERM_BIN=path/to/isotherm   the binary
#   ISOTHERM_KILL_SECONDS=N         how long processes are killed under load; by default, for one round
set -euo pipefail
ISOTHERM_BIN=$(realpath -e "${ISOTHERM_BIN:?"the path of the isotherm binary"}")
cd "$(dirname "$0")/.."

scripts/deps.sh node || exec scripts/skip.sh "the tests of the client packages: Node.js is missing or too old"
{ scripts/deps.sh package-tools wheel-tools && scripts/deps.sh --node-modules client/typescript; } ||
    exec scripts/skip.sh "the tests of the client packages: their libraries could not be installed"
tools=$(scripts/deps.sh --dir package-tools)
out=$(mktemp -d -t isotherm-packages.XXXXXX)
trap 'rm -rf "$out"' EXIT
export ISOTHERM_PACKAGES=$out ISOTHERM_PACKAGE_TOOLS=$tools
root=$PWD
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_ROOT_USER_ACTION=ignore PIP_NO_INDEX=1 PIP_QUIET=1

# The wheel gets the newest libraries, and the installation from Git the oldest. Without an index, pip fails unless
# these meet the requirements of the package.
install_python() {
    scripts/package-stubs.sh --check
    "$(scripts/deps.sh --dir wheel-tools)/python/bin/pip" wheel --no-build-isolation --no-deps --wheel-dir "$out" client/python
    "$tools/newest/bin/pip" install --prefix "$out/newest" "$out"/*.whl
    # A repository of its own, so that changes that are not committed yet are tested too. The variables of a Git hook
    # would point to the real one.
    unset "${!GIT_@}"
    mkdir "$out/clone"
    cp -r --parents .gitignore client/python "$out/clone"
    git -C "$out/clone" init --quiet
    git -C "$out/clone" add .
    git -C "$out/clone" -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit --quiet -m test
    "$tools/oldest/bin/pip" install --no-build-isolation --prefix "$out/oldest" \
        "git+file://$out/clone#subdirectory=client/python"
}

# With the lower bounds of its dependencies.
install_typescript() {
    local oldest
    cd client/typescript
    npm pack --loglevel error --pack-destination "$out" >/dev/null
    # shellcheck disable=SC2016
    mapfile -t oldest < <(node -p 'const { dependencies, devDependencies } = require("./package.json");
        Object.entries({ ...dependencies, "@types/node": devDependencies["@types/node"] })
            .map(([name, range]) => `${name}@${range.replace("^", "")}`).join("\n")')
    mkdir "$out/node"
    cd "$out/node"
    echo '{ "type": "module" }' >package.json
    npm install --loglevel error --prefer-offline --ignore-scripts --no-audit --no-fund "$out"/*.tgz "${oldest[@]}" >/dev/null
    PYTHONPATH=$root/benches "$tools/newest/bin/python" "$root/client/tests/compile_typescript.py"
}

install_python &
python=$!
install_typescript &
typescript=$!
code=0
wait $python || code=$?
wait $typescript || code=$?
[ $code = 0 ] || exit $code

# What the compiler wrote is synced first: its writeback would stall the logs of the clusters.
sync
installed=$(echo "$out"/newest/lib/*/site-packages)
run_tests() {
    PYTHONPATH=$installed:$root/benches:$root/crates/testing/testkit/tests/api_pages:$root/client/examples/metering \
        timeout --foreground $((900 + ${ISOTHERM_KILL_SECONDS:-0})) "$tools/newest/bin/python" -m pytest \
        -p no:cacheprovider --quiet --tb=short "$@"
}
# The tests wait for their clusters most of the time, so two files run at once, each process with its own clusters.
names=client/tests/test_names.py
others_code=0 names_code=0
run_tests client/tests --ignore $names --basetemp "$out/tests" --numprocesses 2 --dist loadfile --no-loadscope-reorder "$@" ||
    others_code=$?
# These need a process of their own: the threads that gRPC starts meanwhile stay in their network.
run_tests $names --basetemp "$out/names" "$@" || names_code=$?
# 5 means that no test was selected.
case $others_code,$names_code in 0,0 | 0,5 | 5,0) ;; *) exit 1 ;; esac
