//! The members of the meta service as this node knows them. It stores them, because all that `--meta` names may be gone
//! at its next start, and tells them to clients and other nodes.

use isotherm_proto::internal::known_members_service_server::{
    KnownMembersService, KnownMembersServiceServer,
};
use isotherm_proto::internal::{KnownMembersRequest, KnownMembersResponse, MemberTable};
use isotherm_storage::DataDir;
use isotherm_transport::MetaLink;
use prost::Message;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// Contains [`FORMAT`] and a `MemberTable`.
const FILE: &str = "meta-members";
const FORMAT: u8 = 1;
const BYTES_MAX: u64 = 64 << 10;
const RETRY_PAUSE: Duration = Duration::from_secs(5);

fn load(dir: &Path) -> io::Result<MemberTable> {
    let mut bytes = Vec::new();
    File::open(dir.join(FILE))?.take(BYTES_MAX).read_to_end(&mut bytes)?;
    match bytes.split_first() {
        Some((&FORMAT, table)) => MemberTable::decode(table).map_err(io::Error::other),
        _ => Err(io::Error::other("unknown format")),
    }
}

/// Replaces the stored members. Blocking.
pub fn store(dir: &DataDir, table: &MemberTable) -> io::Result<()> {
    let path = dir.path().join(FILE);
    let temporary = path.with_extension("tmp");
    let mut file = File::create(&temporary)?;
    file.write_all(&[vec![FORMAT], table.encode_to_vec()].concat())?;
    file.sync_all()?;
    fs::rename(temporary, path)?;
    File::open(dir.path())?.sync_all()
}

/// Adds the stored members to `link` and to `seeds`, and stores those that the link learns from now on.
pub fn attach(dir: &Arc<DataDir>, link: &MetaLink, seeds: &mut Vec<String>) {
    match load(dir.path()) {
        Ok(table) if dir.identity().is_some() => link.learn_members(table),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, file = FILE, "the stored meta members cannot be read: only --meta is used");
        }
        _ => {}
    }
    for peer in dir.last_start().ok().flatten().into_iter().flat_map(|last| last.peers) {
        link.note_node(peer.node, &peer.address);
    }
    let keeping = keep(Arc::downgrade(dir), link.watch_members(), seeds.clone());
    isotherm_task::spawn(isotherm_task::guarded("stored meta members", keeping));
    for member in link.members().members {
        if !seeds.contains(&member.address) {
            seeds.push(member.address);
        }
    }
}

/// Ends with the link. It must not keep the directory locked until then.
async fn keep(dir: Weak<DataDir>, mut known: watch::Receiver<MemberTable>, seeds: Vec<String>) {
    while known.changed().await.is_ok() {
        let table = known.borrow_and_update().clone();
        if table.revision == 0 && table.members.iter().all(|m| seeds.contains(&m.address)) {
            continue;
        }
        let Some(dir) = dir.upgrade() else { return };
        if let Ok(Err(error)) = isotherm_task::blocking(move || store(&dir, &table)).await {
            tracing::warn!(%error, "the meta members cannot be stored, trying again");
            tokio::time::sleep(RETRY_PAUSE).await;
            known.mark_changed();
        }
    }
}

/// Responds with the members that a link knows.
pub struct KnownMembersRpc(Arc<MetaLink>);

pub fn service(link: Arc<MetaLink>) -> KnownMembersServiceServer<KnownMembersRpc> {
    KnownMembersServiceServer::new(KnownMembersRpc(link))
}

#[tonic::async_trait]
impl KnownMembersService for KnownMembersRpc {
    async fn known_members(
        &self,
        _: Request<KnownMembersRequest>,
    ) -> Result<Response<KnownMembersResponse>, Status> {
        Ok(Response::new(KnownMembersResponse {
            cluster_id: self.0.cluster(),
            table: Some(self.0.members()),
        }))
    }
}
