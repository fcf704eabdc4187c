//! The examples of all commands, for `--help` and for the reference in the book.

use clap::Command;

/// Commands with their examples, both without the name of the binary.
pub const EXAMPLES: &[(&str, &[&str])] = &[
    ("", &["up --detach", "put greeting hello", "get greeting"]),
    ("up", &["up --detach", "up --nodes 5 --meta-nodes 3 --secure --dir cluster"]),
    ("down", &["down", "down --dir cluster"]),
    ("meta", &["meta --data-dir meta-1 --listen 127.0.0.1:7400"]),
    ("meta list", &["meta list"]),
    ("meta add", &["meta add 2=10.0.0.2:7400"]),
    ("meta remove", &["meta remove 2"]),
    ("meta replace", &["meta replace 3 4=10.0.0.4:7400 --wait"]),
    ("meta transfer-leader", &["meta transfer-leader 2"]),
    (
        "node",
        &["node --data-dir node-1 --listen 127.0.0.1:7410 --meta 127.0.0.1:7400 --label zone=a"],
    ),
    ("node list", &["node list"]),
    ("node show", &["node show n2"]),
    ("node can-stop", &["node can-stop n2 --wait"]),
    ("node drain", &["node drain n2 --wait"]),
    ("node undrain", &["node undrain n2"]),
    ("node decommission", &["node decommission n4 --dry-run", "node decommission n4 --wait"]),
    ("node can-remove", &["node can-remove 10.0.0.4:7410 10.0.0.5:7410"]),
    ("node recommission", &["node recommission n4"]),
    (
        "put",
        &[
            "put greeting hello",
            "put images/logo --file logo.png",
            "put logins/alice yes --ttl 30min",
        ],
    ),
    ("get", &["get greeting", "get greeting --at -30s"]),
    (
        "delete",
        &["delete greeting", "delete --prefix images/ --dry-run", "delete --prefix images/"],
    ),
    ("cas", &["cas jobs/1 queued --absent", "cas jobs/1 queued running"]),
    ("incr", &["incr visits", "incr stock/apples -3", "incr requests/alice --ttl 1min"]),
    (
        "txn",
        &[
            "txn transfer.txt",
            "txn transfer.txt --request-id 6f1c0e52-9b3a-4d78-a1e4-27c85d90b3f6 --request-since 2026-01-31T12:00:00Z",
        ],
    ),
    ("ttl", &["ttl logins/alice"]),
    ("expire", &["expire logins/alice 30min"]),
    ("persist", &["persist logins/alice"]),
    ("scan", &["scan --prefix orders/ --limit 10", "scan --from a --to n --keys-only"]),
    (
        "watch",
        &[
            "watch --prefix orders/",
            "watch --prefix orders/ --snapshot --output json",
            "watch --prefix orders/ --after -5min --until -1min --previous",
        ],
    ),
    (
        "aggregate",
        &[
            "aggregate --prefix orders/ --fn sum --value json:amount --group-by json:region",
            "aggregate --prefix orders/ --where 'json:amount > 10'",
            "aggregate --prefix orders/ --fn sum --value json:amount --watch",
        ],
    ),
    (
        "sql",
        &[
            "sql 'SELECT region, sum(amount) AS total FROM orders GROUP BY 1 ORDER BY 2 DESC'",
            "sql 'SELECT * FROM orders WHERE amount > $1' --param 10 --output csv > report.csv",
            "sql 'SHOW TABLES'",
            "sql 'DESCRIBE orders'",
            "sql 'SELECT region, count(*) FROM orders GROUP BY 1' --watch",
        ],
    ),
    (
        "import",
        &[
            "import orders.csv --key order_id --record --prefix orders/",
            "import orders.csv --key-template '{region}/{order_id}' --record --dry-run",
            "import redis://127.0.0.1:6379/0",
        ],
    ),
    (
        "export",
        &[
            "export --prefix orders/ > orders.jsonl",
            "export --prefix redis/0/ --format resp > commands.resp",
            "export --prefix orders/ --format csv --spreadsheet > report.csv",
        ],
    ),
    (
        "backup create",
        &["backup create backups/monday", "backup create backups/tuesday --base backups/monday"],
    ),
    ("backup follow", &["backup follow backups", "backup follow s3://bucket/shop --interval 2s"]),
    ("backup list", &["backup list backups"]),
    ("backup show", &["backup show backups/monday"]),
    ("backup verify", &["backup verify backups/monday --deep"]),
    ("backup prune", &["backup prune backups --keep 7 --dry-run"]),
    (
        "restore",
        &[
            "restore backups/monday",
            "restore backups/monday --into copy/",
            "restore backups --at -10min",
            "restore backups --latest",
        ],
    ),
    (
        "undo",
        &[
            "undo --prefix orders/ --to -5min --dry-run",
            "undo --prefix orders/ --to -5min --until -3min",
        ],
    ),
    ("erase", &["erase --prefix usage/acme/", "erase --prefix usage/acme/ --before -1h --dry-run"]),
    ("status", &["status", "status --why-slow"]),
    ("health", &["health"]),
    (
        "healthcheck",
        &["healthcheck 127.0.0.1:8410", "healthcheck 127.0.0.1:8410 --can-stop --wait"],
    ),
    ("range list", &["range list", "range list --hot --node n2"]),
    ("range show", &["range show r1", "range show --key orders/1001"]),
    ("range split", &["range split orders/5000"]),
    ("range transfer-leader", &["range transfer-leader r1 --to n2"]),
    ("range move", &["range move r1 --from n1 --to n4 --wait"]),
    ("range merge", &["range merge r1 --wait"]),
    ("range checksum", &["range checksum r1", "range checksum --all"]),
    ("range explain", &["range explain r1"]),
    ("operation list", &["operation list"]),
    ("operation show", &["operation show 1"]),
    ("operation cancel", &["operation cancel 1"]),
    ("query list", &["query list"]),
    ("query cancel", &["query cancel 5f1c09a2d47be310"]),
    (
        "recover meta",
        &[
            "recover meta --data-dir meta-1 --advertise 127.0.0.1:7400 --node 127.0.0.1:7410",
            "recover meta --dir cluster",
        ],
    ),
    ("recover plan", &["recover plan plan.json"]),
    ("recover apply", &["recover apply plan.json", "recover apply plan.json --allow-empty --yes"]),
    ("recover acknowledge", &["recover acknowledge"]),
    ("upgrade status", &["upgrade status"]),
    ("upgrade finalize", &["upgrade finalize"]),
    ("hot", &["hot --once --limit 5"]),
    ("heatmap", &["heatmap", "heatmap --since 6h --html heat.html"]),
    ("console", &["console --certs cluster/certs/admin"]),
    (
        "table create",
        &[
            "table create events --key 'usage/{customer}/{month}/event/{id}' --column sent:timestamptz --column units:bigint",
        ],
    ),
    ("table suggest", &["table suggest usage/"]),
    ("table check", &["table check events", "table check used --repair"]),
    ("table list", &["table list"]),
    ("table show", &["table show events"]),
    ("table alter", &["table alter events --column units:numeric --drop-column sent"]),
    ("table drop", &["table drop events"]),
    (
        "index create",
        &[
            "index create sales --prefix orders/ --fn sum --value json:amount --group-by json:region",
        ],
    ),
    ("index list", &["index list"]),
    ("index show", &["index show sales"]),
    ("index drop", &["index drop sales"]),
    ("top", &["top sales --by sum --limit 5"]),
    ("config show", &["config show"]),
    ("config set", &["config set history.retention 1h"]),
    ("cert create-ca", &["cert create-ca pki/ca"]),
    ("cert create-node", &["cert create-node db1.example.com --ca pki/ca --out pki/db1"]),
    (
        "cert create-client",
        &[
            "cert create-client shop --write orders/ --ca pki/ca --out pki/shop",
            "cert create-client alice --admin --ca pki/ca --out pki/alice",
        ],
    ),
    ("cert verify", &["cert verify pki/db1"]),
    ("cert list", &["cert list pki"]),
    ("cert reload", &["cert reload --certs cluster/certs/admin"]),
    ("cert revoke", &["cert revoke alice old-laptop"]),
    ("cert unrevoke", &["cert unrevoke alice"]),
    ("user create", &["user create shop"]),
    ("user list", &["user list"]),
    ("user drop", &["user drop shop"]),
    ("grant", &["grant shop write --prefix orders/", "grant shop read --all"]),
    ("revoke", &["revoke shop write --prefix orders/"]),
    ("token create", &["token create shop --days 30 --out shop --certs cluster/certs/admin"]),
    ("token list", &["token list"]),
    ("token revoke", &["token revoke 679cc0cb9f91"]),
    ("debug dump", &["debug dump isotherm-data/node-2 --range r1"]),
    (
        "bench",
        &[
            "bench put",
            "bench mixed --read-percent 90 --dist zipfian",
            "bench get --keys 1 --clients 256 --separate-clients --warm-up 3",
        ],
    ),
    ("bench sweep", &["bench sweep put --output json > sweep.json"]),
    ("bench transfer", &["bench transfer", "bench transfer --hot-account --prefix hot-account/"]),
    (
        "bench meter",
        &[
            "bench meter --earlier-events 1000000 --presplit 8",
            "bench meter --resume --rate 300 --dashboard",
            "bench meter --resume --rates 2500:10,10000:15,2500:30",
        ],
    ),
    ("bench plot", &["bench plot sweep.json --out sweep.svg"]),
    ("completions", &["completions bash > isotherm.bash"]),
    ("version", &["version"]),
];

/// The examples of the command at `path`, such as `range split`, as whole command lines.
pub fn own(path: &str) -> Vec<String> {
    let entries = EXAMPLES.iter().filter(|(of, _)| *of == path);
    entries.flat_map(|(_, lines)| lines.iter()).map(|line| format!("isotherm {line}")).collect()
}

/// The examples in the help of a command. A group of commands borrows them from its first two.
pub fn shown(path: &str, command: &Command) -> Vec<String> {
    let lines = own(path);
    if !lines.is_empty() {
        return lines;
    }
    let first = |inner: &Command| own(&path_of(path, inner)).into_iter().next();
    command.get_subcommands().filter_map(first).take(2).collect()
}

/// The path of a subcommand of the command at `parent`.
pub fn path_of(parent: &str, command: &Command) -> String {
    format!("{parent} {}", command.get_name()).trim_start().to_owned()
}
