//! The state of a session.

use super::halt::Interrupts;
use super::portals::Portals;
use super::rows::ResultRows;
use crate::backends::BackendGuard;
use crate::login::Login;
use crate::transaction::State;
use isotherm_gateway::{Block, Gateway, IN_PARTS_SETTING, Progress, Savepoint, WriteOptions};
use isotherm_pgtypes::PgError;
use pgwire::messages::response::TransactionStatus;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// A client that has logged in.
pub(crate) struct Session {
    pub(super) gateway: Gateway,
    pub(super) login: Login,
    pub(super) backend: BackendGuard,
    pub(super) state: State,
    pub(super) portals: Portals,
    /// What the transaction has read and written, from its first statement that needs this.
    pub(super) block: Option<Block>,
    /// One for each savepoint of `state`.
    pub(super) savepoints: Vec<Savepoint>,
    /// How far the running write has come.
    pub(super) progress: Progress,
    /// The result of [`Self::prepare_and_start`], until its Execute or an error.
    pub(super) started: Option<Box<ResultRows>>,
    /// Cancels the messages that have arrived since the client last waited for responses.
    pub(super) cancel: Option<CancellationToken>,
    /// After an error, messages are skipped up to the next Sync.
    pub(super) has_failed: bool,
    /// A simple query with several statements is running, which is a transaction by itself.
    pub(super) is_in_script: bool,
}

impl Session {
    pub fn new(gateway: Gateway, login: Login, backend: BackendGuard) -> Result<Self, PgError> {
        let (state, portals) =
            (State::new(&login.user, &login.parameters)?, Portals::new(gateway.prepared_memory()));
        Ok(Self {
            gateway,
            login,
            backend,
            state,
            portals,
            block: None,
            savepoints: Vec::new(),
            progress: Progress::new(),
            started: None,
            cancel: None,
            has_failed: false,
            is_in_script: false,
        })
    }

    /// Whether closing the connection would fail no transaction and no cursor.
    pub fn is_idle(&self) -> bool {
        !self.is_in_block()
            && self.block.is_none()
            && self.portals.open.is_empty()
            && self.cancel.is_none()
    }

    pub(super) fn is_in_block(&self) -> bool {
        self.state.status() != TransactionStatus::Idle
    }

    pub(super) fn interrupts(&mut self) -> Interrupts {
        let cancel = self.cancel.get_or_insert_with(|| self.backend.begin()).clone();
        let deadline = self.state.statement_timeout().map(|timeout| Instant::now() + timeout);
        Interrupts { cancel, deadline }
    }

    /// `is_alone` says that the statement is a whole transaction.
    pub(super) fn write_options(&self, is_alone: bool) -> WriteOptions {
        WriteOptions {
            namespace: self.login.namespace.clone(),
            zone: self.state.zone().planned(),
            began: self.state.began(),
            at: self.state.snapshot().filter(|_| !is_alone),
            in_parts: is_alone && self.state.settings().is_on(IN_PARTS_SETTING),
            progress: self.progress.clone(),
        }
    }
}
