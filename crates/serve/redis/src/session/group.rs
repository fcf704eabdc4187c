//! Which requests of a pipeline run together.
//!
//! One group runs at a time, and each is atomic. So no client sees the effect of a command without those before it. A group takes
//! the cheapest of these forms that fits its requests:
//!
//! | requests | form |
//! |---|---|
//! | reads | one snapshot |
//! | writes, and reads between them whose results are small | one batch, or one transaction if they span ranges |
//! | scripts with the same first key | one job in the queue of that key, on its leader |
//! | anything else | one draft |
//!
//! A group that is refused is divided; one that times out fails as a whole.

use super::client::Client;
use super::exec::run_alone;
use super::halt::skipped;
use super::mixed::{self, Drafted};
use super::unit::{Unit, aborted};
use crate::command::{Command, Script};
use crate::data::{
    Database, LARGE_RESULTS_MAX, Ops, Written, count_with_small_results, error_reply,
    is_not_applied, is_too_large, read_group, write_group,
};
use crate::resp::Reply;
use isotherm_types::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Time to look at the size of results. With that of a commit that fails, it stays below the five seconds of common clients.
const LOOK_TIMEOUT: Duration = Duration::from_millis(400);
/// A later failure leaves no time for another attempt before the client gives up and sends its commands again.
const REFUSAL_TIME_MAX: Duration = Duration::from_millis(500);
/// Most drafts that answer none of the requests that were checked together. After that, these requests get no further draft.
const FRUITLESS_DRAFTS_MAX: u8 = 4;

/// A checked request that waits for its turn.
pub(super) enum Step {
    Done(Reply),
    /// Can be a part of a group.
    Unit(Unit),
    /// Can change the meaning of later requests, which are therefore checked after it has run.
    Barrier(Command),
}

/// Runs the groups of steps that were checked together.
#[derive(Default)]
pub(super) struct Groups {
    /// Half the size of the last group that was refused.
    units_max: Option<usize>,
    fruitless_drafts: u8,
    /// Whether the size of some results could not be learned.
    has_look_failed: bool,
    /// Twice the units that the last look has admitted. Rows beyond them would be read in vain.
    look_max: Option<usize>,
    /// Whether a guard has cancelled the first block of the last group.
    was_cancelled: bool,
}

impl Groups {
    /// Runs `first` and maybe further [`Step::Unit`]s of `steps`, which begin with it. Returns their replies.
    pub async fn run(
        &mut self,
        client: &Client,
        database: &Database,
        first: &Unit,
        steps: &VecDeque<Step>,
    ) -> Vec<Reply> {
        if steps.len() > 1 {
            let units = members(steps, first.only_reads(), self.units_max);
            if units.len() > 1 {
                let replies = Box::pin(self.run_together(client, database, &units)).await;
                if !replies.is_empty() {
                    return replies;
                }
            }
        }
        vec![run_alone(client, database, first).await]
    }

    /// Units without a reply had no effect.
    async fn run_together(
        &mut self,
        client: &Client,
        database: &Database,
        units: &[&Unit],
    ) -> Vec<Reply> {
        if units[0].only_reads() {
            return read(database, units).await;
        }
        let scripts = same_key_scripts(units);
        let writes = without_last_reads(
            &units[..units.iter().take_while(|unit| unit.has_only_ops()).count()],
        );
        // A draft takes a round of reads before its commit, so it has to replace more than two of the other groups.
        let others_take = scripts.len().max(writes.len()).max(1);
        if units.len() > 2 * others_take && self.fruitless_drafts < FRUITLESS_DRAFTS_MAX {
            let Drafted { replies, failed, was_slow } = mixed::run(client, database, units).await;
            self.fruitless_drafts +=
                if was_slow { FRUITLESS_DRAFTS_MAX } else { replies.is_empty().into() };
            if let Some((count, error)) = failed {
                return fail(&units[..count], &error);
            }
            if !replies.is_empty() {
                return replies;
            }
        }
        if scripts.len() > 1 {
            return client.shared.scripts.run_chain(database, &scripts).await;
        }
        let fitting = self.count_fitting(database, writes).await;
        self.write(database, without_last_reads(&writes[..fitting])).await
    }

    /// How many of the first `units` can share a transaction without losing a result.
    async fn count_fitting(&mut self, database: &Database, units: &[&Unit]) -> usize {
        let mut large = 0;
        let has_few = |unit: &&&Unit| {
            large += unit.ops().map(Ops::large_results).sum::<usize>();
            large <= LARGE_RESULTS_MAX
        };
        let certain = units.iter().take_while(has_few).count();
        if certain == units.len() || self.has_look_failed {
            return certain;
        }
        let units = &units[..units.len().min(self.look_max.unwrap_or(usize::MAX))];
        let commands: Vec<&Ops> = units.iter().flat_map(|unit| unit.ops()).collect();
        let Ok(Ok(small)) =
            timeout(LOOK_TIMEOUT, count_with_small_results(database, &commands)).await
        else {
            self.has_look_failed = true;
            return certain;
        };
        let fitting = certain.max(count_within(units, small));
        self.look_max = Some(2 * fitting + 1);
        fitting
    }

    async fn write(&mut self, database: &Database, mut units: &[&Unit]) -> Vec<Reply> {
        while units.len() > 1 {
            let in_blocks = |unit| Unit::ops(unit).map(move |ops| (ops, Unit::is_block(unit)));
            let commands: Vec<(&Ops, bool)> = units.iter().copied().flat_map(in_blocks).collect();
            let started = Instant::now();
            match write_group(&database.gateway, &commands).await {
                Ok(Written::All(replies)) => {
                    self.was_cancelled = false;
                    return replies_of(units, replies);
                }
                Ok(Written::Cancelled(position, error)) => {
                    // The guard may have failed because of the units before its own, which are not applied yet.
                    let before = count_within(units, position);
                    if before > 0 {
                        units = &units[..before];
                        continue;
                    }
                    if std::mem::replace(&mut self.was_cancelled, true) {
                        self.units_max = Some(units.len() / 2);
                    }
                    return vec![aborted(&error)];
                }
                Ok(Written::Changed) => unreachable!("nothing is watched"),
                Err(error) if is_too_large(&error) => {}
                Err(error) if is_not_applied(&error) && started.elapsed() < REFUSAL_TIME_MAX => {}
                Err(error) => return fail(units, &error_reply(error, true)),
            }
            units = &units[..units.len() / 2];
            self.units_max = Some(units.len());
        }
        Vec::new()
    }
}

/// The first units of `steps`, within the limits of a transaction.
fn members(steps: &VecDeque<Step>, only_reads: bool, units_max: Option<usize>) -> Vec<&Unit> {
    let (mut units, mut count, mut bytes) = (Vec::new(), 0, 0);
    for step in steps {
        let unit = match step {
            Step::Done(_) => continue,
            Step::Unit(unit) if !only_reads || unit.only_reads() => unit,
            _ => break,
        };
        count += unit.ops().map(Ops::count).sum::<usize>();
        bytes += unit.ops().map(Ops::size_bytes).sum::<usize>();
        if units_max == Some(units.len())
            || count > TRANSACTION_KEYS_MAX
            || bytes > TRANSACTION_BYTES_MAX
        {
            break;
        }
        units.push(unit);
    }
    if !only_reads {
        units.truncate(without_last_reads(&units).len());
    }
    units
}

/// Reads after the last write are cheaper in a group of their own.
fn without_last_reads<'a, 'b>(units: &'a [&'b Unit]) -> &'a [&'b Unit] {
    &units[..units.iter().rposition(|unit| !unit.only_reads()).map_or(0, |last| last + 1)]
}

/// The first of `units`, as far as they are scripts with the same first key.
fn same_key_scripts<'a>(units: &[&'a Unit]) -> Vec<&'a Script> {
    let key_of =
        |script: &'a Script| if let Script::Eval(eval) = script { eval.keys.first() } else { None };
    let first = units[0].as_script().and_then(key_of);
    let scripts = units.iter().map_while(|unit| unit.as_script());
    scripts.take_while(|script| key_of(script) == first).collect()
}

/// How many of the first `units` have at most the given number of `commands` together.
fn count_within(units: &[&Unit], mut commands: usize) -> usize {
    let fits = |unit: &&&Unit| {
        commands.checked_sub(unit.work().len()).map(|left| commands = left).is_some()
    };
    units.iter().take_while(fits).count()
}

/// The replies of the first `units`, from `replies` for the first of their commands.
fn replies_of(units: &[&Unit], replies: Vec<Reply>) -> Vec<Reply> {
    let (complete, mut replies) = (count_within(units, replies.len()), replies.into_iter());
    units[..complete].iter().map(|unit| unit.reply(&mut replies)).collect()
}

async fn read(database: &Database, units: &[&Unit]) -> Vec<Reply> {
    let commands: Vec<&Ops> = units.iter().flat_map(|unit| unit.ops()).collect();
    if commands.is_empty() {
        return Vec::new();
    }
    let (replies, error) = read_group(database, &commands).await;
    let mut replies = replies_of(units, replies);
    if let Some(error) = error {
        replies.resize(units.len(), error);
    }
    replies
}

/// The replies of `units` whose commit has failed with `error`.
fn fail(units: &[&Unit], error: &Reply) -> Vec<Reply> {
    units
        .iter()
        .map(|unit| if unit.only_reads() { skipped(false) } else { error.clone() })
        .collect()
}
