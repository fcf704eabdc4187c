//! Transactions and expiry on a new cluster. The rows run in order.

use super::row::{Row, row};

const ONCE: &str =
    "txn $DIR/transfer --request-id 6f1c0e52-9b3a-4d78-a1e4-27c85d90b3f6 --request-since $RECENT";
const REUSED: &str =
    "txn --request-id 6f1c0e52-9b3a-4d78-a1e4-27c85d90b3f6 --request-since $RECENT";
const UNDATED: &str = "txn $DIR/transfer --request-id 0b7e41c9-5d26-4f83-9a10-c3d8e6f27b54";
const LATE: &str =
    "txn --request-id 0b7e41c9-5d26-4f83-9a10-c3d8e6f27b54 --request-since 2026-01-31T12:00:00Z";

/// `a` and `z` are in different ranges.
pub const TRANSACTIONS: &[Row] = &[
    row("config set scheduler.enabled false", 0, "", ""),
    row("range split m", 0, "…", ""),
    row("txn", 0, "", "").reads("check a --absent\nput a 70\nput z 0\nput y 'two words'\n"),
    row("txn $DIR/transfer", 0, "a\t40\nz\t30\n", ""),
    // The repetition would fail its guard if it were evaluated again.
    row(ONCE, 0, "a\t10\nz\t60\n", ""),
    row(ONCE, 0, "a\t10\nz\t60\n", ""),
    row("txn -", 0, "y\ttwo words\ny\n", "").reads("check a 10\nget y\ndelete y\nget y"),
    row(
        "txn -o json",
        0,
        "{\"committed\":true,\"results\":[{\"found\":true,\"key\":\"a\",\"line\":1,\"op\":\"get\",\
         \"value\":\"10\"},{\"key\":\"z\",\"line\":2,\"op\":\"add\",\"value\":61}],\"ts\":\"#\"}\n",
        "",
    )
    .reads("get a\nadd z 1\n"),
    // None of these writes anything.
    row(REUSED, 2, "", "isotherm: …other operations…").reads("put a 1\n"),
    row(REUSED, 2, "", "isotherm: …other operations…").reads("put a 1\nput z 1\n"),
    row(REUSED, 2, "", "isotherm: …other operations…").reads("put a 1\ncheck z --absent\n"),
    row("txn", 0, "", "warning: line 1: persist b: no such key\n").reads("persist b\n"),
    row("txn $DIR/transfer", 5, "", "isotherm: line 2: add a: the sum would be below --min; nothing was written\n"),
    row(
        "txn -o json",
        5,
        "{\"committed\":false,\"failed_guard\":{\"key\":\"z\",\"line\":3,\"op\":\"check\",\"reason\":\"changed\"}}\n",
        "isotherm: line 3: check z: …",
    )
    .reads("delete a\n\ncheck z --written-at 1\n"),
    row("txn", 2, "", "isotherm: line 2: add takes KEY N …").reads("delete a\nadd z\n"),
    row("txn $DIR/long", 8, "", "isotherm: line 2001: …more than 2000 operations…"),
    row("txn", 2, "", "isotherm: the input has no operations…"),
    row("txn $DIR/none", 2, "", "isotherm: cannot read $DIR/none: …"),
    row("txn --request-id 7", 2, "", "error: …--request-id…UUID…"),
    row(UNDATED, 2, "", "error: …--request-since…"),
    row(LATE, 8, "", "isotherm: …an earlier one may have been applied…").reads("add a 1\n"),
    row("txn --request-since -5s", 2, "", "error: …the same one in every attempt…"),
    row("scan", 0, "a\t10\nz\t61\n", ""),
];

/// Deadlines that no run of the test reaches.
pub const EXPIRY: &[Row] = &[
    row("put e/put v --ttl 0s", 2, "", "error: …--ttl…from 1ms to 100years…"),
    row("put e/put v --ttl -1s", 2, "", "error: …--ttl…such as 10s…"),
    row("put e/put v --ttl 1M", 2, "", "error: …--ttl…ambiguous…"),
    row("incr e/put --ttl 60", 2, "", "error: …--ttl…such as 10s…"),
    row("expire e/put 101years", 2, "", "error: …from 1ms to 100years…"),
    row("expire e/put 1h", 4, "", "isotherm: e/put: no such key\n"),
    row("persist e/put", 4, "", "isotherm: e/put: no such key\n"),
    row("ttl e/put", 4, "", "isotherm: e/put: no such key\n"),
    row("put e/put v --ttl 90min", 0, "", ""),
    row("ttl e/put", 0, "1h #m…", ""),
    row(
        "ttl e/put -o json",
        0,
        "{\"expires_at\":\"#\",\"expires_time\":\"#-#-#T…Z\",\"ttl_ms\":#}\n",
        "",
    ),
    row("get e/put -o json", 0, "{\"expires_at\":\"#\",\"key\":\"e/put\",…}\n", ""),
    row("scan --prefix e/ -o json", 0, "{\"expires_at\":\"#\",\"key\":\"e/put\",…}\n", ""),
    row("persist e/put -o json", 0, "{\"had_deadline\":true,\"ts\":\"#\"}\n", ""),
    row("ttl e/put", 0, "never\n", ""),
    row("expire e/put 150min", 0, "", ""),
    row("ttl e/put", 0, "2h #m…", ""),
    row("put e/put w", 0, "", ""),
    row(
        "ttl e/put -o json",
        0,
        "{\"expires_at\":null,\"expires_time\":null,\"ttl_ms\":null}\n",
        "",
    ),
    row("cas e/cas v --absent --ttl 90min", 0, "", ""),
    row("ttl e/cas", 0, "1h #m…", ""),
    // Only the first increment sets the deadline.
    row("incr e/incr --ttl 90min", 0, "1\n", ""),
    row("incr e/incr --ttl 9h", 0, "2\n", ""),
    row("incr e/incr", 0, "3\n", ""),
    row("ttl e/incr", 0, "1h #m…", ""),
    row("txn", 0, "", "").reads("delete z\nput e/txn v --ttl 90min\n"),
    row("ttl e/txn", 0, "1h #m…", ""),
    row("import - --ttl 90min", 0, "{\"bad_lines\":0,\"rows\":1,…}\n", "").reads("e/row\t1\n"),
    row("ttl e/row", 0, "1h #m…", ""),
    row(
        "export --prefix e/ --format tsv --drop-expiry",
        0,
        "e/cas\tv\ne/incr\t3\ne/put\tw\ne/row\t1\ne/txn\tv\n",
        "",
    ),
];
