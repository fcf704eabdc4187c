#!/bin/sh
# Runs rustdoc for its warnings, and discards the pages. In a shared directory, every crate takes a lock and rewrites
# the search index of all crates, which takes longer than documenting it.
set -eu
pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT
previous=
for argument; do
    shift
    [ "$previous" != -o ] || argument=$pages
    set -- "$@" "$argument"
    previous=$argument
done
rustdoc "$@"
