#!/bin/sh
# Installs DuckDB and tpchgen-cli into a Python environment of their own, for the tests and benchmarks of SQL.
#
#   scripts/sql-tools.sh          installs them if they are missing
#   scripts/sql-tools.sh --dir    prints the directory with `python` and `tpchgen-cli`, and installs nothing
set -eu
cd "$(dirname "$0")/.."

list=crates/logic/sql/tests/reference/requirements.txt
versions=$(python3 -V | cat - $list | sha256sum | cut -c1-12)
dir=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/sql-tools/$versions
case "$*" in
--dir) exec echo "$dir/python/bin" ;;
'') ;;
*)
    echo "usage: $0 [--dir]" >&2
    exit 2
    ;;
esac

mkdir -p "$dir"
exec 9>"$dir/lock"
flock 9
if [ ! -e "$dir/complete" ]; then
    echo "installing the packages of $list into $dir"
    python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/install-packages.sh python3-venv
    python3 -m venv --clear "$dir/python"
    "$dir/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --no-deps --no-compile \
        --requirement $list
    touch "$dir/complete"
fi >&2
