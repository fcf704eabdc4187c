#!/bin/bash
# Demonstrates a real cluster in two minutes: starts one meta process and three nodes, imports real data, sums it
# up, queries it in SQL, spreads a hot range and a hot key, counts with redis-cli, kills a node under load, and verifies
# every key. It ends with usage events through another kill, and their invoice. On a terminal the cluster then runs until Enter
# is pressed.
#
#   BIN=path/to/isotherm   the binary          DEMO_KEEP=1  leave the cluster running
#   DEMO_DIR=dir           data directory      DEMO_PORT=N  first port
#   DEMO_SECURE=1          use certificates
set -euo pipefail

BIN=${BIN:?"set it to the path of the isotherm binary"}
DIR=${DEMO_DIR:-$(mktemp -d /tmp/isotherm-demo.XXXXXX)}
PORT=${DEMO_PORT:-7400}
ROOT=$(cd "$(dirname "$0")/.." && pwd)
export ISOTHERM_META=127.0.0.1:$PORT
export ISOTHERM_OUTPUT=table # readable output, also through a pipe
WORK=$(mktemp -d)
LOAD=
QUOTAS=
CGROUPS=/sys/fs/cgroup
if [ -d $CGROUPS/cpu ]; then CGROUPS=$CGROUPS/cpu; fi
READS=(bench get --prefix product/ --digit-keys --keys 2000 --clients 512 --no-load)
ONE_KEY=(bench get --prefix banner/ --digit-keys --keys 1 --clients 64 --separate-clients)
UP=(up --detach --dir "$DIR" --base-port "$PORT" --nodes 3 --redis ${DEMO_SECURE:+--secure})

step() { printf '\n\033[1m== %s\033[0m\n' "$*"; }
run() { printf '$ isotherm %s\n' "$*"; "$BIN" "$@"; }
fail() { echo "demo: $*" >&2; exit 1; }

# Waits up to 30 seconds, or as many as given, until a function succeeds, and otherwise fails with the given message.
wait_for() {
    for _ in $(seq $((${3:-30} * 5))); do
        if "$2"; then return; fi
        sleep 0.2
    done
    fail "$1"
}
index_is_ready() { "$BIN" index list | grep -q ' ready '; }
hot_range_is_split() { "$BIN" heatmap | grep ' split .* at product/.* hot is ' >/dev/null; }
pieces_are_spread() {
    [ "$("$BIN" range list | grep ' product/' | grep -oE ' n[0-9]+ ' | sort -u | wc -l)" -ge 2 ]
}
nodes_know_quotas() { [ "$("$BIN" node list | grep -c ' of 0\.2')" = 3 ]; }
node_pids() { tr -d ' \n' <"$DIR/cluster.json" | grep -o '"nodes":.*' | grep -o '"pid":[0-9]*' | cut -d: -f2; }
read_rate() { "$BIN" "${READS[@]}" --warm-up 1 --seconds 2 2>/dev/null | awk '$1 == "get:" { print $2 }'; }
key_is_hot() { "$BIN" range explain --key banner/ | grep '^hot key banner/' >/dev/null; }
# Reads the key for four seconds, and prints the rates of the last two. What `isotherm hot` shows meanwhile goes into $WORK/hot.
measure_key() {
    "$BIN" "${ONE_KEY[@]}" --warm-up 2 --seconds 2 >"$WORK/gets" 2>/dev/null &
    LOAD=$!
    sleep 3.5
    # The reads of a range are the requests at its leader. A hot key has a figure of its own, which follows a change sooner.
    requests=$("$BIN" range explain --key banner/ \
        | awk 'NR == 1 { rate = $(NF - 3) } /^hot key / { rate = $(NF - 1) } END { print rate }')
    "$BIN" hot --once --limit 1 >"$WORK/hot"
    wait "$LOAD" || fail "isotherm bench failed"
    LOAD=
    echo "$1: the clients get $(awk '$1 == "get:" { print $2 }' "$WORK/gets") reads per second, for about $requests requests per second at the leader"
}
split_by_threshold() {
    echo "$1: the demo sets split.hot_cores instead, which splits without a predicted gain"
    run config set split.hot_cores 0.05
}

# redis NODE ARGUMENT...: runs redis-cli against the first, second or third node, and prints the replies on one line.
redis() {
    local port options
    port=$(grep -o '"redis": *"[^"]*' "$DIR/cluster.json" | sed -n "$1s/.*://p")
    shift
    options=(-p "${port:?cluster.json has no Redis port}")
    if [ -n "${DEMO_SECURE:-}" ]; then
        options+=(--tls --cacert "$ISOTHERM_CERTS/ca.crt" --cert "$ISOTHERM_CERTS/tls.crt" --key "$ISOTHERM_CERTS/tls.key")
    fi
    echo "$ redis-cli ${options[*]} $*"
    timeout 60 redis-cli -e "${options[@]}" "$@" | paste -sd ' '
}
has_redis_cli() { command -v redis-cli >/dev/null; }
check_redis_total() {
    redis 1 ISO.AGGREGATE visits: count,sum | tee "$WORK/visits"
    grep -qw 'sum 1000' "$WORK/visits" || fail "the Redis counters do not add up to 1000"
}

# Puts each node into a control group of its own, of version 1 or 2.
limit_nodes() {
    [ -w $CGROUPS/cgroup.procs ] || return 1
    # Below the group of this script, whose limits continue to apply.
    parent=$CGROUPS$(awk -F: '$2 ~ /(^|,)cpu(,|$)/ || $2 == "" { print $3; exit }' /proc/self/cgroup)
    for pid in $(node_pids); do
        group=$parent/isotherm-demo-$pid
        mkdir "$group" || return 1
        QUOTAS="$QUOTAS $group"
        if [ -e "$group/cpu.max" ]; then
            echo "4000 20000" >"$group/cpu.max" || return 1
        else
            echo 20000 >"$group/cpu.cfs_period_us" || return 1
            echo 4000 >"$group/cpu.cfs_quota_us" || return 1
        fi
        echo "$pid" >"$group/cgroup.procs" || return 1
    done
}
free_nodes() {
    for group in $QUOTAS; do
        echo "${group##*-}" 2>/dev/null >"${group%/*}/cgroup.procs" || true
        rmdir "$group" || true
    done
    QUOTAS=
}

finish() {
    status=$?
    [ -n "$LOAD" ] && kill "$LOAD" 2>/dev/null || true
    free_nodes
    if [ "${DEMO_KEEP:-0}" = 1 ] && [ $status = 0 ]; then
        echo "the cluster keeps running: it shows its $console; stop it with: isotherm down --dir $DIR"
    else
        "$BIN" down --dir "$DIR" >/dev/null 2>&1 || true
        [ -n "${DEMO_DIR:-}" ] || rm -rf "$DIR"
    fi
    rm -rf "$WORK"
    exit $status
}
trap finish EXIT
trap 'exit 130' INT TERM

# Before the cluster starts, because it may ask for a password. The package is used from its source, with these libraries.
python=
if "$ROOT/scripts/deps.sh" python && python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' \
    && "$ROOT/scripts/deps.sh" load-libraries; then
    python=$("$ROOT/scripts/deps.sh" --dir load-libraries)/oldest/bin/python
else
    "$ROOT/scripts/skip.sh" "the invoice of the demo needs Python 3.11 to 3.13, and its library for gRPC"
fi

step "collect data: the installed packages with their sizes, and all of their files"
if command -v dpkg-query >/dev/null 2>&1; then
    # shellcheck disable=SC2016
    dpkg-query -W -f '${Package}:${Architecture}\t${Installed-Size}\n' \
        | awk -F'\t' '$2 ~ /^[0-9]+$/' | sort -u -k1,1 >"$WORK/packages.tsv"
    for list in /var/lib/dpkg/info/*.list; do
        package=$(basename "$list" .list)
        awk -v package="$package" 'length($0) < 2000 { print $0 "\t" package }' "$list"
    done | LC_ALL=C sort -t "$(printf '\t')" -u -k1,1 >"$WORK/files.tsv"
else
    find /usr -xdev -type f -printf '%p\t%s\n' 2>/dev/null | LC_ALL=C sort -u >"$WORK/files.tsv"
    awk -F'\t' '{ n = split($1, p, "/"); s[p[3]] += $2 } END { for (k in s) print k "\t" s[k] }' \
        "$WORK/files.tsv" | sort >"$WORK/packages.tsv"
fi
packages=$(wc -l <"$WORK/packages.tsv")
files=$(wc -l <"$WORK/files.tsv")
echo "$packages packages, $files files"

step "start a cluster: 1 meta process, 3 nodes, 8 ranges"
run "${UP[@]}" --ranges 8 | tee "$WORK/up"
if [ -n "${DEMO_SECURE:-}" ]; then
    export ISOTHERM_CERTS=$DIR/certs/admin
    console="console (isotherm console --meta $ISOTHERM_META --certs $ISOTHERM_CERTS)"
else
    console=$(grep -o 'console http[^;]*' "$WORK/up")
fi

step "split the ranges by a sample of the keys, and import the data"
run import "$WORK/packages.tsv" --prefix pkg/ --presplit 4
run import "$WORK/files.tsv" --prefix file --presplit 8
ranges=$("$BIN" range list | tail -n +2 | wc -l)
[ "$ranges" -ge 8 ] || fail "there are only $ranges ranges, expected at least 8"

step "compute totals over all ranges, as of one timestamp"
run aggregate --prefix pkg/ --fn count,sum,avg,min,max,stddev,p50 --explain
expected=$(awk -F'\t' '{ s += $2 } END { print s }' "$WORK/packages.tsv")
total=$("$BIN" aggregate --prefix pkg/ --fn sum -o json | grep -o '"sum":[0-9]*' | head -1 | cut -d: -f2)
echo "installed size of all packages: $total KiB (computed from the source: $expected KiB)"
[ "$total" = "$expected" ] || fail "the total differs from the source"
run aggregate --prefix file/ --fn count --group-by split:/:2

step "ask in SQL for the five largest packages"
query='SELECT substr(_key, 5) AS package, _value AS size FROM pkg ORDER BY size DESC LIMIT 5'
echo "$ isotherm sql '$query'"
"$BIN" sql "$query"
LC_ALL=C sort -t $'\t' -k2,2gr -k1,1 "$WORK/packages.tsv" \
    | awk -F'\t' 'NR <= 5 { printf "%s,%.0f\n", $1, $2 }' >"$WORK/largest"
"$BIN" sql "$query" -o csv | tail -n +2 | cmp - "$WORK/largest" || fail "the result of the query differs from the source"
echo "sorting the source gives the same rows"

step "keep totals up to date with an index, so that they cost the same for any number of rows"
run index create sizes --prefix pkg/ --fn count,sum,min,max
wait_for "the index is not ready" index_is_ready
run aggregate --prefix pkg/ --fn count,sum,min,max --explain | tee "$WORK/explained"
grep -qE '^ r[0-9]+ +n[0-9]+ +index ' "$WORK/explained" || fail "no index has answered"

step "read the keys of one range as fast as possible, until the cluster splits it and moves the pieces"
"$BIN" config set scheduler.enabled false >/dev/null
"$BIN" bench get --prefix product/ --digit-keys --keys 2000 --seconds 1 >/dev/null 2>&1
if limit_nodes 2>/dev/null; then
    echo "each node has a quota of 0.2 cores, as if it had a small machine of its own"
    wait_for "the nodes do not report their quotas" nodes_know_quotas
else
    free_nodes
    split_by_threshold "cannot set CPU quotas (that needs a writable control group with the CPU controller), and on shared cores a split gains nothing"
fi
before=$(read_rate)
"$BIN" "${READS[@]}" --seconds 120 >/dev/null 2>&1 &
LOAD=$!
"$BIN" config set scheduler.enabled true >/dev/null
if [ -n "$QUOTAS" ] && ! (wait_for "" hot_range_is_split 10) 2>/dev/null; then
    split_by_threshold "this machine is too busy for a split to gain anything"
fi
wait_for "the hot range was not split" hot_range_is_split
wait_for "no piece of the hot range got another leader" pieces_are_spread
kill "$LOAD" && wait "$LOAD" || true
LOAD=
after=$(read_rate)
echo "gets per second: $before before the split, $after after it"
run heatmap

step "read one key with 64 separate clients: no split can help, so the cluster spreads its reads over all nodes"
"$BIN" config set scheduler.enabled false >/dev/null
echo "for the comparison, the demo first sets the threshold for hot keys out of reach, and then low"
run config set split.hot_cores 64
sleep 1.5 # Nodes learn a setting with their next heartbeat.
measure_key before
if key_is_hot; then echo "a node has learnt the setting late, so some of these reads were spread already"; fi
run config set split.hot_cores 0.01
"$BIN" "${ONE_KEY[@]}" --seconds 120 >/dev/null 2>&1 &
LOAD=$!
wait_for "the key was not marked as hot" key_is_hot
kill "$LOAD" && wait "$LOAD" || true
measure_key after
echo "$ isotherm hot --once --limit 1"
cat "$WORK/hot"
grep -A 2 '^hot keys' "$WORK/hot" | grep ' banner/' >/dev/null || fail "isotherm hot does not name the key"
if [ -n "$QUOTAS" ]; then
    echo "the nodes still have 0.2 cores each, so the rate can rise as far as this machine has cores to spare"
else
    echo "the nodes share this machine's cores without quotas: spreading relieves the leader, but adds no CPU, so the rate may even fall"
fi
free_nodes
"$BIN" config set split.hot_cores "" >/dev/null
"$BIN" config set scheduler.enabled true >/dev/null

step "show the status and the ranges"
run status
run range list

step "count with a Redis client, through the node that is killed next, and ask another node for the total"
if has_redis_cli; then
    redis 3 MSET visits:home 700 visits:shop 250
    redis 3 INCRBY visits:shop 50
    check_redis_total
else
    echo "left out: redis-cli is not installed"
fi

step "kill a node (kill -9) while 64 clients write"
"$BIN" bench put --prefix= --overwrite --clients 64 --seconds 14 --keys 100000 -o json \
    >"$WORK/bench.json" 2>/dev/null &
LOAD=$!
sleep 4
victim=$(node_pids | tail -1)
kill -9 "$victim"
echo "killed the node with pid $victim after 4 s"
sleep 4
"$BIN" status | head -3 || true
wait "$LOAD" || fail "isotherm bench failed"
LOAD=
timeline=$(grep -o '"timeline":\[[^]]*\]' "$WORK/bench.json")
errors=$(grep -o '"errors":[0-9]*' "$WORK/bench.json" | cut -d: -f2)
echo "acknowledged writes per second: ${timeline#*:}"
echo "errors seen by clients: $errors"
last=$(echo "$timeline" | tr -d '[]' | awk -F, '{ print $(NF) }')
[ "$last" -gt 0 ] || fail "no writes were acknowledged after the node was killed"

if has_redis_cli; then
    step "add up the Redis counters while the node that acknowledged them is dead"
    check_redis_total
fi

step "restart the node with its data"
run "${UP[@]}"

step "compute the total again"
again=$("$BIN" aggregate --prefix pkg/ --fn sum -o json | grep -o '"sum":[0-9]*' | head -1 | cut -d: -f2)
echo "installed size of all packages: $again KiB"
[ "$again" = "$expected" ] || fail "the total differs from the source"

step "compare every key with the source, and the replicas of every range with each other"
"$BIN" export --prefix pkg/ --format tsv | LC_ALL=C sort >"$WORK/packages.out"
sed 's/^/pkg\//' "$WORK/packages.tsv" | LC_ALL=C sort | cmp - "$WORK/packages.out" \
    || fail "the stored packages differ from the source"
"$BIN" export --prefix file/ --format tsv | LC_ALL=C sort >"$WORK/files.out"
sed 's/^/file/' "$WORK/files.tsv" | LC_ALL=C sort | cmp - "$WORK/files.out" \
    || fail "the stored files differ from the source"
"$BIN" range checksum --all >/dev/null || fail "the replicas of a range differ"
checked=$("$BIN" range list | tail -n +2 | wc -l)

if [ -n "$python" ]; then
    step "meter usage with the tables and counters of client/examples/metering, kill a node meanwhile, and close the month"
    PYTHONPATH=$ROOT/client/python/src:$ROOT/client/examples/metering "$python" "$ROOT/scripts/demo-invoice.py" "$BIN" "$DIR/cluster.json" \
        || fail "the metering has failed"
    run "${UP[@]}"
    run sql 'SELECT customer, month, feature, taken FROM monthly'
    run sql 'SELECT customer, month, total FROM invoices'
    run table check events
fi

step "summary"
echo "$((packages + files)) rows in $checked ranges: every byte is intact after a node was killed under load"
echo "all replicas of these ranges are equal; writes continued with $errors errors at clients"
[ -z "$python" ] || echo "the invoice has each admitted event once, although a node was killed while they arrived"
if [ "${DEMO_KEEP:-0}" = 1 ]; then
    exit 0
elif [ -t 0 ]; then
    read -r -p "look at the hot range and its split in the $console, then press Enter to stop the cluster " || true
else
    echo "DEMO_KEEP=1 make demo leaves the cluster running, with its $console"
fi
