//! Checks which crates may depend on which, and which modules inside of a crate: the architecture as a test.

use crate::modules::{cycles, imports_of, name_pairs_of};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

/// Every crate of the workspace, with the other ones that it may depend on (except for its tests).
const ALLOWED: &[(&str, &[&str])] = &[
    ("isotherm-types", &[]),
    // Runs the tasks of every process.
    ("isotherm-task", &[]),
    // Has no clock and no lock, so that every kind of flow control can use it.
    ("isotherm-flow", &[]),
    // Divides the CPU time of a node.
    ("isotherm-pacer", &["flow", "task", "types"]),
    // Divides the memory of a process.
    ("isotherm-memory", &["types"]),
    // Accepts the connections of every server.
    ("isotherm-net", &["types"]),
    // Knows the cost and the origin of a request, and not its content.
    ("isotherm-admission", &["flow", "types"]),
    // Does not depend on where the rows come from. The limits on queries are in `types`, because the limits on
    // messages follow from them.
    ("isotherm-plan", &["codec", "types", "values"]),
    ("isotherm-aggregate", &["codec", "plan", "schema", "types", "values"]),
    // Only `gateway` and `pgcatalog` import it, so that programs link no parser.
    ("isotherm-sql", &["pgtypes", "plan", "schema", "types"]),
    // Has no parser of SQL, so that the meta service and the commands can check a declaration.
    ("isotherm-schema", &["codec", "pgtypes", "plan", "types", "values"]),
    // Knows the formats of PostgreSQL's values, and no connection.
    ("isotherm-pgtypes", &["plan"]),
    // Gets names and types from its caller, and can never read the rows of users.
    ("isotherm-pgcatalog", &["pgtypes", "plan", "sql", "types"]),
    // Reads rows through a trait, which the range store implements.
    (
        "isotherm-query",
        &["aggregate", "columns", "plan", "pacer", "task", "totals", "memory", "types"],
    ),
    // Aggregates that follow changes, in memory only.
    ("isotherm-index", &["aggregate", "types"]),
    ("isotherm-columns", &["codec", "plan", "types"]),
    ("isotherm-totals", &["codec", "memory", "plan", "types"]),
    // Knows files, and not where the rows come from.
    ("isotherm-backup", &["file-modes", "types"]),
    // Reads files, and does not know where the rows go.
    ("isotherm-formats", &["plan", "types", "values"]),
    // Pure functions: no clock, no thread, no network.
    ("isotherm-scheduler", &["types"]),
    // Knows no store, because the load generator for PostgreSQL uses it too.
    ("isotherm-sample-events", &[]),
    // Calls a cluster as programs do.
    ("isotherm-loadgen", &["client", "sample-events", "proto", "task", "transport"]),
    ("isotherm-proto", &["types"]),
    ("isotherm-codec", &[]),
    ("isotherm-file-modes", &[]),
    // Pure and deterministic, because replicas apply it.
    ("isotherm-values", &["codec", "types"]),
    ("isotherm-storage", &["codec", "task", "memory", "types"]),
    ("isotherm-telemetry", &["net", "task", "types"]),
    ("isotherm-transport", &["net", "proto", "task", "memory", "types"]),
    ("isotherm-raft", &["codec", "storage", "task", "types"]),
    // Synchronous, so it has no tasks. Of `raft` it uses only types and their sizes.
    ("isotherm-rangestate", &["codec", "columns", "index", "raft", "storage", "types", "values"]),
    // Needs `proto` for what stores send each other. It sends through a trait, not through the transport.
    (
        "isotherm-rangestore",
        &[
            "flow",
            "aggregate",
            "codec",
            "columns",
            "plan",
            "index",
            "proto",
            "query",
            "raft",
            "rangestate",
            "pgtypes",
            "schema",
            "storage",
            "totals",
            "pacer",
            "task",
            "memory",
            "types",
            "values",
        ],
    ),
    // The only crate that depends on both Raft and the transport.
    ("isotherm-raft-transport", &["raft", "transport", "types"]),
    (
        "isotherm-client",
        &[
            "flow",
            "aggregate",
            "index",
            "net",
            "plan",
            "pacer",
            "task",
            "transport",
            "proto",
            "memory",
            "types",
            "codec",
            "values",
        ],
    ),
    // Writes what the client reads into the files of a backup, in a node or in a command.
    (
        "isotherm-copier",
        &[
            "flow",
            "backup",
            "client",
            "net",
            "pacer",
            "pgtypes",
            "schema",
            "table-writer",
            "task",
            "types",
        ],
    ),
    // Lowers writes by table for the gateway and for commands, so it has no parser of SQL.
    ("isotherm-table-writer", &["client", "pgtypes", "plan", "schema", "types", "values"]),
    // Asks the processes directly, and works without routes.
    ("isotherm-recovery", &["proto", "transport", "types"]),
    // Sends steps through a trait, which the node implements. Of `proto` it uses only errors.
    ("isotherm-txn", &["proto", "rangestate", "memory", "types"]),
    // Shows what the client reads. The gateway checks the statements of a viewer.
    ("isotherm-console", &["client", "gateway", "net", "transport", "types"]),
    // The gateway of a node is a client of its own cluster.
    (
        "isotherm-gateway",
        &[
            "flow",
            "admission",
            "aggregate",
            "client",
            "net",
            "pgtypes",
            "plan",
            "proto",
            "schema",
            "sql",
            "table-writer",
            "pacer",
            "task",
            "transport",
            "memory",
            "types",
        ],
    ),
    // Executes through the gateway, and reaches other nodes through a trait, which the node implements.
    (
        "isotherm-redis",
        &[
            "admission",
            "client",
            "codec",
            "gateway",
            "net",
            "task",
            "transport",
            "memory",
            "types",
            "values",
        ],
    ),
    // The same. It plans no statement itself.
    (
        "isotherm-postgres",
        &[
            "pgcatalog",
            "gateway",
            "net",
            "pgtypes",
            "pacer",
            "task",
            "transport",
            "memory",
            "types",
        ],
    ),
    (
        "isotherm-node",
        &[
            "admission",
            "aggregate",
            "backup",
            "client",
            "codec",
            "console",
            "copier",
            "gateway",
            "index",
            "net",
            "query",
            "raft-transport",
            "rangestate",
            "rangestore",
            "recovery",
            "schema",
            "storage",
            "pacer",
            "task",
            "transport",
            "telemetry",
            "txn",
            "proto",
            "memory",
            "types",
            "redis",
            "postgres",
        ],
    ),
    (
        "isotherm-meta",
        &[
            "raft-transport",
            "codec",
            "copier",
            "index",
            "net",
            "raft",
            "scheduler",
            "schema",
            "storage",
            "task",
            "transport",
            "telemetry",
            "proto",
            "types",
        ],
    ),
    // `debug dump` reads the data directories of processes that have ended. `bench --unary` calls the public API.
    (
        "isotherm",
        &[
            "backup",
            "client",
            "console",
            "copier",
            "net",
            "node",
            "meta",
            "sample-events",
            "loadgen",
            "file-modes",
            "proto",
            "rangestore",
            "recovery",
            "schema",
            "storage",
            "table-writer",
            "formats",
            "gateway",
            "telemetry",
            "transport",
            "types",
        ],
    ),
    ("isotherm-testkit", &["client", "net", "node", "meta", "types"]),
    // The tests of all other crates use it.
    ("isotherm-local-net", &["raft", "task", "types"]),
    ("isotherm-fuzz", &["codec"]),
    ("isotherm-compat", &["codec"]),
    (
        "isotherm-jepsen",
        &[
            "backup",
            "client",
            "copier",
            "loadgen",
            "proto",
            "schema",
            "task",
            "testkit",
            "transport",
            "types",
        ],
    ),
    // Runs whole clusters inside of one process, and sends some requests as other processes would.
    (
        "isotherm-simulation",
        &[
            "backup",
            "client",
            "copier",
            "schema",
            "table-writer",
            "jepsen",
            "meta",
            "net",
            "node",
            "proto",
            "rangestate",
            "rangestore",
            "recovery",
            "storage",
            "task",
            "telemetry",
            "transport",
            "types",
            "values",
        ],
    ),
    ("isotherm-benches", &["client", "loadgen", "sample-events", "proto", "types"]),
];

/// External libraries, each with the only crates that may use it.
const EXCLUSIVE: &[(&str, &[&str])] = &[
    ("rocksdb", &["isotherm-storage"]),
    ("librocksdb-sys", &["isotherm-storage"]),
    ("openraft", &["isotherm-raft"]),
    ("mlua", &["isotherm-redis"]),
    ("pgwire", &["isotherm-postgres"]),
    // Encodes persisted data and the partial aggregates on the wire, both after a format byte.
    ("bincode", &["isotherm-codec", "isotherm-aggregate", "isotherm-plan", "isotherm-columns"]),
];

/// Functions that start or stop a thread or use the system's network and files, each with the only files that
/// may name it. All other code uses `isotherm_task` and `isotherm_net`, which a simulation replaces (ADR 0018).
const SYSTEM_CALLS: &[(&str, &[&str])] = &[
    ("task::spawn_blocking", &["isotherm-task/blocking.rs"]),
    ("task::block_in_place", &[]),
    ("thread::spawn", &[]),
    // Paced work and the log run as tasks in a simulation.
    ("thread::Builder", &["isotherm-pacer/pool.rs", "isotherm-storage/log/rocks.rs"]),
    // The second one delays a step on purpose.
    ("thread::sleep", &["isotherm-task/blocking.rs", "isotherm-rangestore/faults.rs"]),
    ("tokio::fs", &[]),
    ("TcpSocket::new_v4", &["isotherm-net/listener.rs"]),
    ("TcpListener::bind", &[]),
    ("TcpStream::connect", &["isotherm-net/security.rs"]),
];
/// Crates that no simulation runs: those for tests and measurements, the files of backups and imports, and the command,
/// which starts processes.
const OUTSIDE: &[&str] = &[
    "isotherm",
    "isotherm-backup",
    "isotherm-formats",
    "isotherm-testkit",
    "isotherm-local-net",
    "isotherm-fuzz",
    "isotherm-jepsen",
    "isotherm-benches",
    "isotherm-simulation",
];

/// Cycles between modules with the same parent that exist today: the name of the crate, and the modules that
/// import each other. A crate without an entry has none, and an entry without its cycle must be removed.
const CYCLES: &[(&str, &[&str])] = &[];

/// Order of the top-level modules of `isotherm-rangestore`: each may import only those after it.
const RANGESTORE_LAYERS: &[&str] = &[
    "sizes",
    "inspect",
    "store",
    "replica",
    "context",
    "load",
    "stage_timer",
    "faults",
    "metrics",
];

fn packages() -> Vec<Value> {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    // Read at run time, because several checkouts can share a target directory.
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let output = Command::new(cargo)
        .args(["metadata", "--no-deps", "--format-version", "1", "--offline"])
        .current_dir(format!("{package}/../../.."))
        .output()
        .unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    metadata["packages"].as_array().unwrap().clone()
}

fn dependencies() -> BTreeMap<String, Vec<String>> {
    let named = |package: &Value| {
        let all = package["dependencies"].as_array().unwrap();
        // `kind` is null for normal dependencies, as opposed to those of tests and build scripts.
        let normal = all.iter().filter(|d| d["kind"].is_null());
        let names = normal.map(|d| d["name"].as_str().unwrap().to_owned()).collect();
        (package["name"].as_str().unwrap().to_owned(), names)
    };
    packages().iter().map(named).collect()
}

/// Directory of every crate, by its name.
fn directories() -> BTreeMap<String, PathBuf> {
    let named = |package: &Value| {
        let manifest = PathBuf::from(package["manifest_path"].as_str().unwrap());
        (package["name"].as_str().unwrap().to_owned(), manifest.parent().unwrap().to_owned())
    };
    packages().iter().map(named).collect()
}

/// The folders with a tree of modules, each with the name of its crate: libraries, programs, and the scheduler's simulator,
/// which is compiled only for tests.
fn source_trees() -> Vec<(String, PathBuf)> {
    let crates = directories();
    let scheduler = "isotherm-scheduler";
    let mut trees = vec![(scheduler.to_owned(), crates[scheduler].join("src/simulator"))];
    for (name, directory) in crates {
        let programs = std::fs::read_dir(directory.join("src/bin")).into_iter().flatten();
        trees.extend(programs.map(|program| (name.clone(), program.unwrap().path())));
        trees.push((name, directory.join("src")));
    }
    trees
}

#[test]
fn crates_have_only_allowed_dependencies() {
    let found = dependencies();
    assert_eq!(found.len(), ALLOWED.len(), "every crate needs an entry in ALLOWED");
    for (name, dependencies) in &found {
        let (_, allowed) = ALLOWED.iter().find(|(n, _)| n == name).unwrap();
        for dependency in dependencies.iter().filter(|d| d.starts_with("isotherm")) {
            let short = dependency.trim_start_matches("isotherm-");
            assert!(allowed.contains(&short), "{name} must not import {dependency}");
        }
    }
}

#[test]
fn rocksdb_openraft_and_bincode_are_used_only_by_allowed_crates() {
    for (name, dependencies) in dependencies() {
        for (library, users) in EXCLUSIVE {
            let uses = dependencies.iter().any(|d| d == library);
            let may = users.contains(&name.as_str());
            assert!(!uses || may, "{name} must not use {library}: only {users:?} may");
        }
    }
}

#[test]
fn gateway_knows_grpc_only_in_its_front_end() {
    let files = std::fs::read_dir(directories()["isotherm-gateway"].join("src")).unwrap();
    let files: Vec<_> =
        files.map(|file| file.unwrap().path()).filter(|path| path.is_file()).collect();
    assert!(files.iter().any(|path| path.ends_with("execute.rs")));
    for path in files {
        let text = std::fs::read_to_string(&path).unwrap();
        for name in ["tonic", "prost", "isotherm_proto", "grpc::"] {
            assert!(!text.contains(name), "{path:?} names {name}");
        }
    }
}

#[test]
fn state_of_a_range_uses_no_runtime_and_no_clock() {
    let libraries = &dependencies()["isotherm-rangestate"];
    assert!(!libraries.iter().any(|name| name.starts_with("tokio") || name == "futures"));
    let pairs = name_pairs_of(&directories()["isotherm-rangestate"]);
    for clock in ["Instant::now", "SystemTime::now"] {
        assert!(!pairs.contains_key(clock), "{:?} must not use {clock}", pairs[clock]);
    }
}

#[test]
fn modules_of_the_range_store_import_one_way() {
    let layer = |module: &str| {
        let found = RANGESTORE_LAYERS.iter().position(|layer| *layer == module);
        found.unwrap_or_else(|| panic!("the module {module} needs a place in RANGESTORE_LAYERS"))
    };
    let imports = imports_of(&directories()["isotherm-rangestore"].join("src"));
    assert!(imports.contains_key(&("store".into(), "replica".into())), "{imports:?}");
    let is_top_level = |module: &str| !module.contains("::");
    for ((importer, imported), files) in imports.iter().filter(|((of, _), _)| is_top_level(of)) {
        assert!(
            layer(importer) < layer(imported),
            "`{importer}` must not import `{imported}`: {files:?}"
        );
    }
}

#[test]
fn modules_import_each_other_only_where_allowed() {
    let mut found = BTreeSet::new();
    for (name, src) in source_trees() {
        let imports = imports_of(&src);
        for cycle in cycles(&imports) {
            let is_allowed =
                CYCLES.iter().any(|(of, modules)| *of == name && cycle.iter().eq(modules.iter()));
            let inside =
                imports.iter().filter(|((a, b), _)| cycle.contains(a) && cycle.contains(b));
            assert!(is_allowed, "{name} has a new cycle: {:#?}", inside.collect::<Vec<_>>());
            found.insert((name.clone(), cycle));
        }
    }
    assert_eq!(
        found.len(),
        CYCLES.len(),
        "a cycle is gone, remove it from CYCLES: left are {found:?}"
    );
}

#[test]
fn cycles_between_nested_modules_are_found() {
    let package = tempfile::tempdir().unwrap();
    let write = |file: &str, text: &str| {
        let file = package.path().join("src").join(file);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    };
    write("lib.rs", "mod parent; pub use parent::Exported;");
    write("parent/mod.rs", "mod a; mod b; mod c; mod d; pub use a::inner::Exported; struct Own;");
    write("parent/a/mod.rs", "pub mod inner;");
    write("parent/a/inner.rs", "use crate::parent::b::B; pub struct Exported(B);");
    write("parent/b.rs", "pub struct B(Vec<super::Exported>);");
    write("parent/c.rs", "use super::{Own, d::D}; fn f() -> crate::Exported {}");
    write(
        "parent/d.rs",
        "pub struct D(super::Own); #[cfg(test)] mod tests { use super::super::c; }",
    );
    let imports = imports_of(&package.path().join("src"));
    let name = |module: &str| format!("parent::{module}");
    let expected = [("a", "b"), ("b", "a"), ("c", "a"), ("c", "d")];
    assert!(imports.keys().eq(&expected.map(|(a, b)| (name(a), name(b)))), "{imports:?}");
    assert_eq!(cycles(&imports), [BTreeSet::from([name("a"), name("b")])]);
}

#[test]
fn threads_files_and_sockets_are_used_through_what_a_simulation_replaces() {
    let mut found = BTreeSet::new();
    for (name, directory) in directories() {
        if OUTSIDE.contains(&name.as_str()) {
            continue;
        }
        let pairs = name_pairs_of(&directory);
        for (function, may) in SYSTEM_CALLS {
            for file in pairs.get(*function).into_iter().flatten() {
                let file = format!("{name}/{file}");
                assert!(may.contains(&file.as_str()), "{file} must not use {function}");
                found.insert((*function, file));
            }
        }
    }
    let allowed: usize = SYSTEM_CALLS.iter().map(|(_, files)| files.len()).sum();
    assert_eq!(found.len(), allowed, "an entry of SYSTEM_CALLS is not needed: {found:?}");
}
