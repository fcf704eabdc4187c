//! Programs and sockets in network namespaces.

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::thread;

/// Start of a command line that runs a program in the network namespace with this name. `ip netns exec` would
/// also copy the mounts of this machine, so that the disks of other clusters could not be unmounted meanwhile.
pub(crate) fn inside(name: &str) -> String {
    format!("nsenter --net=/run/netns/{name}")
}

/// Runs `open` in the network namespace with this name. The sockets that it opens belong to that namespace,
/// also when other threads use them.
pub(crate) fn in_namespace<T: Send>(
    name: &str,
    open: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    let namespace = File::open(format!("/run/netns/{name}"))?;
    // A thread of its own, because a thread cannot be sure to get back into its first namespace.
    thread::scope(|scope| {
        let opened = scope.spawn(|| {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            open()
        });
        opened.join().unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
    })
}
