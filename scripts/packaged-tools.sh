#!/bin/sh
# Adds the named programs to the directory of scripts/tools.sh, unless they are installed: helm, promtool, shellcheck.
# Their makers do not publish them on PyPI.
set -eu
cd "$(dirname "$0")/.."

scripts/tools.sh
dir=$(scripts/tools.sh --dir)
PATH=$dir:$PATH
build=$(mktemp -d "$dir/build.XXXXXX")
trap 'rm -rf "$build"' EXIT
trap 'exit 130' INT TERM
cd "$build"

# unpack PACKAGE PROGRAM: takes one program from a package of Debian. Installing prometheus would start a server.
unpack() {
    apt-get download -qq "$1" 2>/dev/null || { apt-get update -qq && apt-get download -qq "$1"; } || return
    dpkg-deb --extract "$1"_*.deb . && "usr/bin/$2" --version >/dev/null 2>&1 && mv "usr/bin/$2" "$dir/"
}

add() {
    case $1 in
    # Debian has no package of it.
    helm) micromamba create -y -q -p "$build/helm" -c conda-forge kubernetes-helm && mv helm/bin/helm "$dir/" ;;
    # Newer distributions have a package for it alone.
    promtool) unpack prometheus promtool || unpack promtool promtool ;;
    shellcheck) unpack shellcheck shellcheck ;;
    *) return 1 ;;
    esac
}

missing=
for program in "$@"; do
    command -v "$program" >/dev/null 2>&1 || add "$program" || missing="$missing $program"
done
if [ -n "$missing" ]; then
    echo "please install:$missing" >&2
    exit 1
fi
