//! `txn`.

use clap::Args as ClapArgs;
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
    /// A random UUID, or 32 hexadecimal digits. A retry with the same id is not applied again while the
    /// cluster has the outcome: for a minute, or seconds under heavy load. Keep the id secret: it fetches the results.
    /// Other operations under the same id are refused, but this is detected only if the first keys of both
    /// transactions are in one range: otherwise both may be applied
    #[arg(long, value_name = "ID", value_parser = request_id)]
    pub request_id: Option<[u8; 16]>,
    /// A timestamp from before the first attempt: a retry that comes too late is then refused
    #[arg(long, value_name = "TS", requires = "request_id")]
    pub request_since: Option<u64>,
}

fn request_id(typed: &str) -> Result<[u8; 16], &'static str> {
    let mut id = [0; 16];
    hex::decode_to_slice(typed.replace('-', ""), &mut id)
        .map_err(|_| "use a UUID, such as uuidgen prints, or 32 hexadecimal digits")?;
    Ok(id)
}
