#!/bin/sh
# Installs the dependencies of the program in docs/book/programming/go.md from Debian's packages: Go, protoc with its
# plugins for Go, and the libraries in /usr/share/gocode. GOPATH can name another directory with the
# libraries.
set -eu
cd "$(dirname "$0")/.."

has_everything() {
    for program in go protoc protoc-gen-go protoc-gen-go-grpc; do
        command -v "$program" >/dev/null 2>&1 || return 1
    done
    GO111MODULE=off GOPATH="${GOPATH:-}:/usr/share/gocode" \
        go list google.golang.org/grpc google.golang.org/protobuf/proto \
        google.golang.org/genproto/googleapis/rpc/errdetails >/dev/null 2>&1
}

if has_everything; then exit 0; fi

# golang-github-golang-protobuf, which provides the older names of the protobuf library, has to be version
# 1.5: version 1.3 does not support the messages of the current generator.
missing="golang-go protobuf-compiler protoc-gen-go-1-5 protoc-gen-go-grpc golang-google-grpc-dev
    golang-google-genproto-dev golang-google-protobuf-dev golang-github-golang-protobuf-1-5-dev"
# shellcheck disable=SC2086
exec scripts/install-packages.sh $missing
