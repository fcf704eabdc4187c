//! Puts, gets and transfers of uniformly chosen keys.

use isotherm_client::{BoxFuture, Bytes, ClientError, ErrorKind};
use isotherm_loadgen::{CallError, Links, Operation, Tries, Work};

const KEYS: u32 = 10_000;
const FILLED_AT_ONCE: u32 = 100;
pub const VALUE: &[u8] = &[b'v'; 128];

/// The first character spreads the keys over the ranges of a new cluster.
fn key(number: u32) -> Bytes {
    format!("{}-{number}", char::from(b'!' + (number % 94) as u8)).into()
}

pub fn random_key() -> Bytes {
    key(rand::random_range(0..KEYS))
}

pub struct Puts(pub Links);

impl Work for Puts {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        let (key, id) = (random_key(), self.0.request_id());
        Box::pin(tries.run(move |turn| self.0.at(turn).put(key.clone(), VALUE.into(), id)))
    }
}

pub struct Gets(Links);

impl Gets {
    pub async fn of_new_rows(links: Links) -> Result<Self, ClientError> {
        for first in (0..KEYS).step_by(FILLED_AT_ONCE as usize) {
            let puts = (first..first + FILLED_AT_ONCE)
                .map(|number| Operation::Put(key(number), VALUE.into()));
            links
                .at(first.into())
                .transact(puts.collect(), links.request_id())
                .await
                .map_err(|failed| failed.error)?;
        }
        Ok(Self(links))
    }
}

impl Work for Gets {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        Box::pin(async move {
            let key = random_key();
            let value = tries.run(|turn| self.0.at(turn).get(key.clone())).await?;
            require(value.as_deref() == Some(VALUE), "a get has returned a wrong value")
        })
    }
}

/// Accounts may be overdrawn, so they need no opening balance, and their sum stays zero.
pub struct Transfers(pub Links);

impl Work for Transfers {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        Box::pin(async move {
            let (from, to, id) = (random_key(), random_key(), self.0.request_id());
            let add = |key: &Bytes, amount| {
                Operation::Add(key.clone(), amount, Some(i32::MIN.into()), None)
            };
            let transfer = |turn| self.0.at(turn).transact(vec![add(&from, -1), add(&to, 1)], id);
            require(tries.run(transfer).await?, "a transfer was declined: use an empty cluster")
        })
    }
}

pub fn require(holds: bool, otherwise: &str) -> Result<(), CallError> {
    if holds { Ok(()) } else { Err(ClientError::new(ErrorKind::Condition, otherwise).into()) }
}
