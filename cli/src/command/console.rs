//! `console`: serves the console to browsers on this machine.
//!
//! A cluster with certificates shows its console only to administrators who have imported theirs into the browser. This
//! command shows its own certificate instead. Other users of the machine reach its port, too, so the address contains a
//! secret. It is not in a cookie: browsers send cookies to all ports of a machine.

use crate::args::Global;
use crate::failure::{CONDITION, Failure};
use crate::output;
use std::net::Ipv4Addr;
use tokio::net::TcpListener;

/// Serves the console until Ctrl-C.
pub async fn run(global: &Global, port: u16) -> Result<(), Failure> {
    let taken =
        |e| Failure::new(CONDITION, format!("127.0.0.1:{port}: {e}: choose another --port"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(taken)?;
    let port = listener.local_addr()?.port();
    let secret = hex::encode(rand::random::<[u8; 32]>());
    // The cluster checks the rights of this command.
    let (for_users, for_administrators) =
        isotherm_console::routes(global.meta.clone(), &format!("/{secret}"))?;
    let pages = for_users.merge(for_administrators);
    output::line(&format!("http://127.0.0.1:{port}/{secret}/"))?;
    output::stderr_line("open this address in a browser on this machine; Ctrl-C ends the command");
    tokio::select! {
        served = axum::serve(listener, pages) => Ok(served?),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}
