#!/bin/bash
# Installs what builds, checks and tests need, unless it is there. All but Debian's packages and node_modules goes into
# ~/.cache/isotherm. It tries every NAME, and fails if one is still missing.
#
#   scripts/deps.sh [NAME...]               rows of the table below; by default the compilers
#   scripts/deps.sh --dir NAME              prints the directory of a row, and installs nothing
#   scripts/deps.sh --debian PACKAGE...     packages of Debian; on other systems it fails and names them
#   scripts/deps.sh --node-modules FOLDER   the libraries of a package-lock.json of this repository
#   scripts/deps.sh --llvm-profdata         prints the path of an llvm-profdata that fits rustc
set -euo pipefail
cd "$(dirname "$0")/.."

# A row has a name, the function below that installs it, and the arguments of that function.
TABLE='
compilers        compilers
network          programs    ip=iproute2 nft=nftables iptables nsenter=util-linux
disks            programs    strace mkfs.ext4=e2fsprogs
containers       programs    debootstrap systemd-nspawn=systemd-container
chromium         programs    chromium
certutil         programs    certutil=libnss3-tools
python           programs    python3
redis            programs    redis-cli=redis-tools redis-benchmark=redis-tools
redis-server     redis_server
postgres         postgres_server
jdbc             jdbc
pgx              pgx
rails            rails
node             node_js     20.19
go               go_with_grpc
tools            tools
shellcheck       unpacked    shellcheck
promtool         unpacked    prometheus promtool
helm             from_conda  kubernetes-helm
weed             from_conda  seaweedfs
kubernetes       conda_environment kubernetes-server kubernetes-client kubernetes-helm etcd
openssl          programs    openssl
sql-tools        libraries   crates/logic/sql/tests/reference/requirements.txt
package-tools    libraries   client/tests/newest.txt client/tests/oldest.txt
wheel-tools      libraries   deploy/wheel/requirements.txt
redis-libraries  libraries   crates/serve/redis/tests/clients/requirements.txt crates/serve/redis/tests/clients/package-lock.json
postgres-sample  libraries   crates/serve/postgres/tests/clients/sample.txt
postgres-clients libraries   crates/serve/postgres/tests/clients/requirements.txt crates/serve/postgres/tests/clients/package-lock.json
superset         libraries   crates/serve/postgres/tests/clients/superset.txt crates/serve/postgres/tests/clients/package-lock.json
load-libraries   libraries   client/tests/oldest.txt
api-libraries    libraries   crates/testing/testkit/tests/api_pages/requirements.txt
'

digest() { cat "$@" | sha256sum | cut -c1-12; }
CACHE=${ISOTHERM_CACHE:-$HOME/.cache/isotherm}
# Single programs. The Makefile puts this directory on the PATH.
TOOLS=$CACHE/tools/$(digest scripts/tools.txt)
PATH=$TOOLS:$PATH:/usr/sbin:/sbin

has() { type -P "$@" >/dev/null; }
fail() { echo "$*" >&2 && exit 1; }
lock() { mkdir -p "$1" && exec 9>"$1/lock" && flock 9; }
npm_ci() { npm ci --loglevel error --ignore-scripts --no-audit --no-fund --prefix "$1"; }
conda() { has micromamba && micromamba create -y -q -p "$1" --override-channels -c conda-forge "${@:2}"; }

# Sets `build` to a temporary directory, from which a finished program is moved in one step.
begin_build() {
    build=$(mktemp -d "$CACHE/tools/build.XXXXXX")
    trap 'rm -rf "$build"' EXIT
    trap 'exit 130' INT TERM
}

debian() {
    [ $# -gt 0 ] || return 0
    has apt-get || fail "please install: $*"
    local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300)
    [ "$(id -u)" = 0 ] || apt=(sudo "${apt[@]}")
    echo "installing: $*"
    # A source that cannot be reached need not be the one with these packages.
    "${apt[@]}" update || true
    "${apt[@]}" install -y --no-install-recommends "$@" || fail "please install: $*"
}

# programs PROGRAM[=PACKAGE]...
programs() {
    local entry missing=()
    for entry; do has "${entry%=*}" || missing+=("${entry#*=}"); done
    debian "${missing[@]}"
}

compilers() {
    programs c++=g++ make
    [ -z "${LIBCLANG_PATH:-}" ] || return 0
    # For RocksDB's bindings. libclang-cpp is a different library and not sufficient.
    for file in /usr/{lib/llvm-*/lib,lib/*-linux-gnu,lib64}/libclang{,-[0-9]*}.so*; do
        [ ! -e "$file" ] || return 0
    done
    debian libclang-dev
}

# The server is in redis-tools too, as a program that acts by the name it is called with. The package redis-server adds this
# link, but also starts a service.
redis_server() {
    has redis-server && return
    programs redis-check-rdb=redis-tools
    scripts/deps.sh tools
    ln -sf "$(type -P redis-check-rdb)" "$TOOLS/redis-server"
}

# The directory that has lib/postgresql.
postgres_dir() { compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null && echo /usr || echo "$CACHE/postgres/usr"; }

# Installing the server would start a service, so it is unpacked, with psql and the libraries that this machine lacks.
postgres_server() {
    lock "$CACHE/tools"
    [ -d "$(postgres_dir)" ] && return
    has apt-get || fail "please install PostgreSQL 15 or newer into /usr/lib/postgresql"
    echo "unpacking PostgreSQL into $CACHE/postgres"
    begin_build
    cd "$build"
    # With lists of its own, apt needs no root.
    mkdir -p lists/partial
    local apt=(apt-get -qq -o "Dir::State::Lists=$build/lists" -o "Dir::Cache=$build" -o "APT::Sandbox::User=$(id -un)")
    "${apt[@]}" update || true
    # LLVM and Z3 are large, and only compile queries. The client is named, because it may be installed without the server.
    "${apt[@]}" install --simulate --no-install-recommends postgresql | awk '
        $1 == "Inst" && $2 ~ /^lib/ && $2 !~ /llvm|z3|perl/ { print $2 }
        $1 == "Inst" && sub(/^postgresql-/, "", $2) && $2 ~ /^[0-9]+$/ { print "postgresql-" $2, "postgresql-client-" $2 }' |
        xargs "${apt[@]}" download || fail "please install: postgresql"
    for package in *.deb; do dpkg-deb --extract "$package" root; done
    [ ! -d root/lib ] || cp -a root/lib root/usr/
    mv root "$CACHE/postgres"
}

# openssl converts a key for Java.
jdbc() {
    programs javac=default-jdk-headless openssl
    [ -e /usr/share/java/postgresql.jar ] || debian libpostgresql-jdbc-java
}

pgx() {
    GO111MODULE=off GOPATH="${GOPATH:-}:/usr/share/gocode" go list github.com/jackc/pgx/v4 >/dev/null 2>&1 ||
        debian golang-go golang-github-jackc-pgx-v4-dev
}

rails() {
    ruby -e 'require "active_record"; require "pg"' 2>/dev/null || debian ruby ruby-activerecord ruby-pg
}

# node_js OLDEST_VERSION
node_js() {
    [ "$(id -u)" != 0 ] || programs node=nodejs npm
    has node npm && printf 'v%s\n%s\n' "$1" "$(node --version)" | sort --version-sort --check=quiet && return
    fail "please install Node.js $1 or newer, with npm"
}

# GOPATH can name another directory with the libraries.
go_with_grpc() {
    has go protoc protoc-gen-go protoc-gen-go-grpc && GO111MODULE=off GOPATH="${GOPATH:-}:/usr/share/gocode" \
        go list google.golang.org/{grpc,protobuf/proto,genproto/googleapis/rpc/errdetails} >/dev/null 2>&1 && return
    # The older names of the protobuf library need version 1.5: 1.3 does not support the messages of the current generator.
    debian golang-go protobuf-compiler protoc-gen-go-{1-5,grpc} golang-google-{grpc,genproto,protobuf}-dev \
        golang-github-golang-protobuf-1-5-dev
}

# python_environment DIRECTORY REQUIREMENTS [OPTION...]
python_environment() {
    python3 -c 'import ensurepip, venv' 2>/dev/null || debian python3-venv
    python3 -m venv --clear "$1"
    "$1/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: --no-deps --requirement "${@:2}"
}

# The prebuilt programs of scripts/tools.txt. Compiling them would take many minutes.
tools() {
    lock "$CACHE/tools"
    [ -d "$TOOLS" ] && return
    echo "installing the programs of scripts/tools.txt into $TOOLS"
    begin_build
    python_environment "$build/python" scripts/tools.txt --require-hashes
    mkdir "$build/programs"
    for file in "$build"/python/bin/{cargo-deny,cargo-nextest,cargo-shear,ruff,taplo,typos}; do
        [ ! -e "$file" ] || mv "$file" "$build/programs/"
    done
    # mypy is a Python package, and the launcher that pip wrote names the temporary environment.
    mv "$build"/python/lib/python*/site-packages "$build/programs/lib"
    cat >"$build/programs/mypy" <<'END'
#!/bin/sh
PYTHONPATH=$(dirname "$0")/lib exec python3 -m mypy "$@"
END
    chmod +x "$build/programs/mypy"
    mv "$build/programs" "$TOOLS"
}

# unpacked PACKAGE...: takes the program from the first package of Debian that has it. That needs no root, and starts no server.
unpacked() {
    has "$name" && return
    scripts/deps.sh tools
    begin_build
    cd "$build"
    for package; do
        apt-get download -qq "$package" 2>/dev/null || { apt-get update -qq && apt-get download -qq "$package"; } || continue
        dpkg-deb --extract "$package"_*.deb . && "usr/bin/$name" --version >/dev/null 2>&1 && mv "usr/bin/$name" "$TOOLS/" && return
    done
    fail "please install: $name"
}

# from_conda PACKAGE: for programs that Debian lacks, and that need no library of conda-forge.
from_conda() {
    has "$name" && return
    scripts/deps.sh tools
    begin_build
    conda "$build/conda" "$1" || fail "please install: $name"
    mv "$build/conda/bin/$name" "$TOOLS/"
}

conda_dir() { echo "$CACHE/$name/$(digest <<<"$*")"; }

# conda_environment PACKAGE...: for programs that must stay off the PATH, where this etcd would replace that of the benchmarks.
conda_environment() {
    dir=$(conda_dir "$@")
    lock "$CACHE/$name"
    [ -e "$dir/complete" ] && return
    has micromamba || fail "please install micromamba, which installs: $*"
    echo "installing $* into $dir"
    rm -rf "$dir"
    conda "$dir" "$@" || fail "micromamba could not install: $*"
    touch "$dir/complete"
}

libraries_dir() { echo "$CACHE/$name/$(python3 -V | digest - "$@")"; }

# libraries LIST...: requirements.txt becomes the environment `python`, NAME.txt the environment NAME, and package-lock.json
# the folder node_modules.
libraries() {
    dir=$(libraries_dir "$@")
    lock "$dir"
    [ -e "$dir/complete" ] && return
    for list; do
        echo "installing the libraries of $list into $dir"
        if [[ $list == *.txt ]]; then
            python_environment "$dir/$(basename "${list/requirements/python}" .txt)" "$list" --no-compile
        else
            scripts/deps.sh node
            cp "$list" "${list%/*}/package.json" "$dir/"
            npm_ci "$dir"
        fi
    done
    touch "$dir/complete"
}

node_modules() {
    # `npm ci` removes node_modules, so the lock is on the folder.
    exec 9<"$1"
    flock 9
    wanted=$(node --version | cat - "$1/package.json" "$1/package-lock.json" | sha256sum)
    [ "$(cat "$1/node_modules/.installed" 2>/dev/null)" = "$wanted" ] && return
    echo "installing the libraries of $1"
    npm_ci "$1"
    mkdir -p "$1/node_modules"
    echo "$wanted" >"$1/node_modules/.installed"
}

# The formats of profiles change with the major version of LLVM, so another llvm-profdata would fail after the long build.
llvm_profdata() {
    major=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    dir=$CACHE/llvm-tools/$major
    find_it() {
        for file in "$(dirname "$(rustc --print target-libdir)")/bin/llvm-profdata" llvm-profdata{,-"$major"} "$dir/bin/llvm-profdata"; do
            [[ $("$file" merge --version 2>/dev/null) == *"LLVM version $major."* ]] && type -P "$file" && return
        done
    }
    lock "$CACHE/llvm-tools"
    find_it && return
    has rustup && rustup component add llvm-tools >&2 && find_it && return
    rm -rf "$dir"
    conda "$dir" "llvm-tools=$major" >&2 && find_it && return
    fail "please install llvm-profdata of LLVM $major, for example by: rustup component add llvm-tools"
}

# Sets `name`, and `row` to its function and arguments.
look_up() {
    name=$1
    read -ra row < <(awk -v name="$name" 'NF && $1 == name { $1 = ""; print }' <<<"$TABLE") ||
        fail "$0: '$name' is none of:$(awk 'NF { printf " %s", $1 }' <<<"$TABLE")"
}

case ${1:-} in
--debian) debian "${@:2}" >&2 ;;
--node-modules) node_modules "${2:?name a folder}" >&2 ;;
--llvm-profdata) llvm_profdata ;;
--dir)
    look_up "${2:-}"
    case ${row[0]} in
    tools) echo "$TOOLS" ;;
    postgres_server) postgres_dir ;;
    conda_environment) conda_dir "${row[@]:1}" ;;
    libraries) libraries_dir "${row[@]:1}" ;;
    *) fail "$0: $name has no directory of its own" ;;
    esac
    ;;
*)
    if [ $# -gt 1 ]; then
        # A process for each, so that a failure ends only that one.
        printf '%s\n' "$@" | xargs -n 1 scripts/deps.sh || exit 1
    else
        look_up "${1:-compilers}"
        "${row[@]}" >&2
    fi
    ;;
esac
