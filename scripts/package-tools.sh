#!/bin/sh
# Installs the two Python environments that build, check and test the packages of client/: one with the libraries of
# client/tests/newest.txt, and one with those of oldest.txt.
#
#   scripts/package-tools.sh          installs them if they are missing
#   scripts/package-tools.sh --dir    prints the directory with `newest` and `oldest`, and installs nothing
set -eu
cd "$(dirname "$0")/.."

versions=$(python3 -V | cat - client/tests/newest.txt client/tests/oldest.txt | sha256sum | cut -c1-12)
dir=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}/package-tools/$versions
case "$*" in
--dir) exec echo "$dir" ;;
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
    echo "installing the libraries of client/tests into $dir"
    python3 -c 'import ensurepip, venv' 2>/dev/null || scripts/install-packages.sh python3-venv
    for name in newest oldest; do
        python3 -m venv --clear "$dir/$name"
        "$dir/$name/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --no-deps --no-compile \
            --requirement client/tests/$name.txt
    done
    touch "$dir/complete"
fi >&2
