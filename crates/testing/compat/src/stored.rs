//! The pinned bytes of records. A pin is a line with the bytes in hexadecimal, and the value as `Debug` prints it.

use crate::samples::samples;
use crate::snapshot::{Lines, Snapshot};
use isotherm_codec::{Record, decode, encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// Panics unless every pin of the snapshot `name` decodes to its value and encodes to its bytes, and every variant inside
/// of `T` has a pin. Values for which `is_stored` is false need none.
pub fn check_stored<Of, T>(name: &str, is_stored: fn(&T) -> bool)
where
    T: Record<Of> + Serialize + DeserializeOwned + Debug,
{
    if let Err(why) = compare::<Of, T>(Snapshot::open(name), is_stored) {
        panic!("{name}: {why}");
    }
}

fn compare<Of, T>(mut snapshot: Snapshot, is_stored: fn(&T) -> bool) -> Result<(), String>
where
    T: Record<Of> + Serialize + DeserializeOwned + Debug,
{
    let pin = |value: &T| format!("{} {value:?}", hex::encode(encode::<Of, T>(value)));
    let current: Lines = samples::<T>().into_iter().filter(is_stored).map(|v| pin(&v)).collect();
    for line in snapshot.lines().union(&current) {
        let digits = line.split(' ').next().unwrap_or_default();
        let bytes = hex::decode(digits).map_err(|error| format!("{line}: {error}"))?;
        let now = match decode::<T, Of>(&bytes) {
            Ok(value) => pin(&value),
            Err(error) => error.to_string(),
        };
        if now != *line {
            return Err(format!(
                "stored bytes changed their meaning: add a variant at the end instead\nwas: {line}\nnow: {now}"
            ));
        }
    }
    snapshot.record(&current);
    match current.difference(snapshot.lines()).next() {
        Some(line) => {
            Err(format!("a variant has no pin: ISOTHERM_WRITE_SNAPSHOTS=1 adds it\n{line}"))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde::Deserialize;

    /// Compares an enum with these variants with the pins in `$path`.
    macro_rules! compared {
        ($path:expr, $records:expr, $($variants:tt)*) => {{
            #[derive(Debug, Serialize, Deserialize)]
            enum Command { $($variants)* }
            impl Record<()> for Command {
                const NAME: &'static str = "Command";
                const BYTES_MAX: usize = 100;
                const READ_BYTES_MAX: usize = 100;
            }
            compare::<(), Command>(Snapshot::read($path.clone(), $records), |_| true)
        }};
    }

    #[test]
    fn changed_record_fails_and_new_variant_needs_a_pin() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pins.txt");
        compared!(path, true, Stop, Move { from: u64, to: u64 }).unwrap();
        compared!(path, false, Stop, Move { from: u64, to: u64 }).unwrap();
        for changed in [
            compared!(path, true, Stop),
            compared!(path, true, Move { from: u64, to: u64 }, Stop),
            compared!(path, true, Stop, Move { to: u64, from: u64 }),
            compared!(path, true, Stop, Move { from: u64, to: u32 }),
            compared!(path, true, Stop, Move { from: u64, to: u64, by: u64 }),
        ] {
            assert!(changed.unwrap_err().contains("changed their meaning"));
        }
        let added = compared!(path, false, Stop, Move { from: u64, to: u64 }, Go);
        assert!(added.unwrap_err().contains("has no pin"));
        compared!(path, true, Stop, Move { from: u64, to: u64 }, Go).unwrap();
    }
}
