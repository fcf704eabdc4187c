//! `txn`.

use crate::text::When;
use clap::Args as ClapArgs;
use isotherm_types::Timestamp;
use std::path::PathBuf;

const FILE_HELP: &str = "File with one operation per line; - is stdin. If a check or an add fails, \
nothing is written and the exit code is 5. Quote words as 'text' or as a \"JSON string\"; # begins a comment
  check KEY VALUE
  check KEY --absent
  check KEY --written-at TS
  add KEY N [--min A] [--max B] [--ttl TIME]
  get KEY
  put KEY VALUE [--ttl TIME]
  delete KEY
  expire KEY TIME
  persist KEY";

#[derive(Debug, ClapArgs)]
pub struct Txn {
    #[arg(default_value = "-", help = FILE_HELP)]
    pub file: PathBuf,
    /// A random UUID, or 32 hexadecimal digits. A retry with the same id and --request-since is not applied again.
    /// Keep the id secret: it fetches the results.
    /// Other operations under the same id are refused, but this is detected only if the first keys of both
    /// transactions are in one range: otherwise both may be applied
    #[arg(long, value_name = "ID", value_parser = request_id, requires = "request_since")]
    pub request_id: Option<[u8; 16]>,
    /// A timestamp or an RFC 3339 time from just before the first attempt, such as `date -u +%FT%TZ` prints. A retry is refused
    /// once the cluster has forgotten the outcomes of that time: after a minute, or seconds under heavy load
    #[arg(long, value_name = "TIME", value_parser = request_since, requires = "request_id", allow_hyphen_values = true)]
    pub request_since: Option<Timestamp>,
}

fn request_since(typed: &str) -> Result<Timestamp, &'static str> {
    match typed.parse() {
        Ok(When::Exactly(ts)) => Ok(ts),
        Ok(When::Time(ms)) => Ok(Timestamp::from_physical_ms(ms)),
        // An age would mean a later time in each retry.
        Ok(When::Before(_)) | Err(_) => Err(
            "give a timestamp, or a time such as 2026-01-31T12:00:00Z, and the same one in every attempt",
        ),
    }
}

fn request_id(typed: &str) -> Result<[u8; 16], &'static str> {
    let mut id = [0; 16];
    hex::decode_to_slice(typed.replace('-', ""), &mut id)
        .map_err(|_| "use a UUID, such as uuidgen prints, or 32 hexadecimal digits")?;
    Ok(id)
}
