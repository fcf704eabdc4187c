//! Finds the processes that listen on ports of this machine, from `/proc`.

use procfs::net::{TcpState, tcp, tcp6};
use procfs::process::{FDTarget, Process, all_processes};
use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};

/// A killed process keeps its ports until its last thread has ended.
const RELEASE_MAX: Duration = Duration::from_secs(1);

/// Inode numbers of sockets.
type Inodes = Vec<u64>;

/// Whether a process listens at `address`, and does not stop within a moment. Blocking.
pub fn is_taken(address: &str) -> bool {
    let deadline = Instant::now() + RELEASE_MAX;
    while is_bound(address) {
        if Instant::now() >= deadline {
            return true;
        }
        std::thread::sleep(RELEASE_MAX / 100);
    }
    false
}

fn is_bound(address: &str) -> bool {
    let address = address.parse::<SocketAddr>();
    let bound = address.map(TcpListener::bind);
    matches!(bound, Ok(Err(error)) if error.kind() == std::io::ErrorKind::AddrInUse)
}

/// Whether `pid` is the process that listens at `address`. Two processes cannot listen at the same address,
/// so no other process can respond there.
pub fn is_served_by(address: &str, pid: u32) -> bool {
    let listening = listening(address);
    let process = Process::new(pid.cast_signed());
    !listening.is_empty() && process.is_ok_and(|process| has_socket(&process, &listening))
}

/// Describes the process that listens at `address`: its pid and its command line.
pub fn owner(address: &str) -> Option<String> {
    let listening = listening(address);
    let process =
        all_processes().ok()?.flatten().find(|process| has_socket(process, &listening))?;
    let shown: String = process.cmdline().unwrap_or_default().join(" ").chars().take(300).collect();
    Some(format!("process {} ({shown})", process.pid))
}

fn has_socket(process: &Process, inodes: &Inodes) -> bool {
    let mut open = process.fd().into_iter().flatten().flatten();
    open.any(|file| matches!(file.target, FDTarget::Socket(inode) if inodes.contains(&inode)))
}

/// The sockets that listen on the port of `address`, on any address of this machine.
fn listening(address: &str) -> Inodes {
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    let sockets = [tcp(), tcp6()].into_iter().flatten().flatten();
    sockets
        .filter(|socket| socket.state == TcpState::Listen)
        .filter(|socket| Some(socket.local_address.port()) == port)
        .map(|socket| socket.inode)
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn process_that_listens_on_port_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let pid = std::process::id();
        assert!(is_taken(&address) && is_served_by(&address, pid));
        assert!(!is_served_by(&address, 1));
        let description = owner(&address).unwrap();
        assert!(description.starts_with(&format!("process {pid} (")), "{description}");
        drop(listener);
        assert!(!is_taken(&address) && !is_served_by(&address, pid) && owner(&address).is_none());
    }
}
