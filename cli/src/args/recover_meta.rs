//! The flags of `isotherm recover meta`.

use clap::Args;
use std::path::PathBuf;

/// The member that the meta service continues with.
#[derive(Debug, Args)]
pub struct RecoverMeta {
    /// Data directory of the member that continues: that of a stopped member, or an empty one
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Address under which nodes and clients will reach that member
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// Id of that member; by default the one that the directory belongs to, or 1
    #[arg(long)]
    pub id: Option<u64>,
    /// Address of a running node, which names the others; not needed with a surviving member
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    pub node: Vec<String>,
    /// Directory of a stopped cluster of `isotherm up`, instead of the flags above
    #[arg(long, conflicts_with_all = ["data_dir", "advertise", "id", "node"])]
    pub dir: Option<PathBuf>,
    /// Do not ask
    #[arg(long)]
    pub yes: bool,
}
