//! `debug dump`: shows what a process that has ended left in its data directory. Nothing in it is changed.

mod meta;
mod node;

use super::at::time;
use super::process::chain;
use crate::args::{Dump, Global};
use crate::failure::{CONDITION, Failure, NOT_FOUND, UNEXPECTED};
use crate::output::{self, OutputFormat};
use isotherm_storage::StorageError;
use isotherm_storage::inspect::ReadOnlyDir;
use serde_json::{Map, Value, json};
use std::io::ErrorKind;

type Object = Map<String, Value>;

pub fn run(global: &Global, args: &Dump) -> Result<(), Failure> {
    let dir = ReadOnlyDir::open(&args.dir).map_err(|error| match error {
        StorageError::InUse { path } => {
            let path = path.display();
            let why = format!("{path} is in use by a running process: stop it first");
            Failure::new(CONDITION, why)
        }
        StorageError::File { path, source } if source.kind() == ErrorKind::NotFound => {
            Failure::new(NOT_FOUND, format!("{}: no such directory", path.display()))
        }
        StorageError::Incompatible { .. } => Failure::usage(error),
        error => unreadable(&error),
    })?;
    if dir.kind() == "meta" && args.range.is_some() {
        return Err(Failure::usage("a member of the meta service has no ranges"));
    }
    let mut object = identity(global, &dir)?;
    match dir.kind() {
        "node" => node::dump(global, args, &dir, &mut object)?,
        "meta" => meta::dump(global, &dir, &mut object)?,
        other => {
            let path = dir.path().display();
            return Err(Failure::usage(format!("{path} belongs to an unknown process: {other}")));
        }
    }
    match global.format() {
        OutputFormat::Json => output::json(&object.into()),
        OutputFormat::Table => Ok(()),
    }
}

/// The failure for data that cannot be read.
fn unreadable(error: &StorageError) -> Failure {
    Failure::new(UNEXPECTED, chain(error))
}

/// Adds the content of the small files to a new object, or prints it as a table.
fn identity(global: &Global, dir: &ReadOnlyDir) -> Result<Object, Failure> {
    let identity = dir.identity().map_err(|error| unreadable(&error))?;
    let start = dir.last_start().map_err(|error| unreadable(&error))?;
    let damage = dir.damage().map_err(|error| unreadable(&error))?;
    if global.format() == OutputFormat::Table {
        output::line(&match &identity {
            Some(identity) => {
                let (kind, id) = (dir.kind(), identity.node.get());
                format!("{kind} {id} of cluster {}", identity.cluster.get())
            }
            None => format!("{}, never admitted by a cluster", dir.kind()),
        })?;
        if let Some(start) = &start {
            let (number, version) = (start.incarnation.get(), start.cluster_version);
            output::line(&format!("last start: {number}, at cluster version {version}"))?;
        }
        if let Some(damage) = &damage {
            let noticed = time(damage.noticed_ms);
            output::line(&format!("DAMAGED, noticed {noticed}: {}", damage.what))?;
        }
    }
    let mut object = Object::new();
    let mut set = |name: &str, value: Value| object.insert(name.to_owned(), value);
    set("kind", dir.kind().into());
    set("id", identity.map(|identity| identity.node.get()).into());
    set("cluster_id", identity.map(|identity| output::digits(identity.cluster.get())).into());
    set(
        "last_start",
        match start {
            Some(start) => json!({
                "number": start.incarnation.get(),
                "cluster_version": start.cluster_version,
                "known_nodes": start.peers.len(),
            }),
            None => Value::Null,
        },
    );
    set(
        "damage",
        match damage {
            Some(damage) => json!({"what": damage.what, "noticed_ms": damage.noticed_ms}),
            None => Value::Null,
        },
    );
    Ok(object)
}
