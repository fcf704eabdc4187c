#!/bin/sh
# Runs `npm ci` in a folder, unless it has already installed the same files there with the same Node.js.
set -eu
cd "${1:?"usage: $0 FOLDER"}"

# `npm ci` removes node_modules, so the lock is on the folder.
exec 9<.
flock 9
wanted=$(node --version | cat - package.json package-lock.json | sha256sum)
if [ "$(cat node_modules/.installed 2>/dev/null)" != "$wanted" ]; then
    echo "installing the libraries of $1"
    npm ci --loglevel error --ignore-scripts --no-audit --no-fund
    mkdir -p node_modules
    echo "$wanted" >node_modules/.installed
fi >&2
