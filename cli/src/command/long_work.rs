//! The part of `status` that shows work which takes long in large ranges: counts, builds of indexes, and operations.

use super::operation::{HEADER, operation_row};
use crate::failure::Failure;
use crate::output;
use isotherm_client::{Client, ClientError, IndexState, Operation, RangeIndex};
use std::time::{Duration, UNIX_EPOCH};

/// Operations are shown once they have run longer.
const SLOW: Duration = Duration::from_secs(2);
/// Time after which a request is given up and its part is left out. It is below the grace of the command, so a process that
/// hangs cannot make the command fail.
const PATIENCE: Duration = Duration::from_millis(400);

pub async fn show(client: &Client) -> Result<(), Failure> {
    let admin = client.admin();
    let (counts, builds, operations) = tokio::join!(
        soon(admin.unfinished_counts()),
        soon(builds(client)),
        soon(admin.operations())
    );
    let lines: Vec<_> = count_line(&counts).into_iter().chain(builds).collect();
    if !lines.is_empty() {
        output::line("")?;
        lines.iter().try_for_each(|line| output::line(line))?;
    }
    let rows: Vec<_> = operations.iter().filter(|o| is_slow(o)).map(operation_row).collect();
    if !rows.is_empty() {
        output::line("")?;
        output::table(&HEADER, rows)?;
    }
    Ok(())
}

async fn soon<T>(list: impl Future<Output = Result<Vec<T>, ClientError>>) -> Vec<T> {
    tokio::time::timeout(PATIENCE, list).await.ok().and_then(Result::ok).unwrap_or_default()
}

fn is_slow(operation: &Operation) -> bool {
    let age = (UNIX_EPOCH + Duration::from_millis(operation.started_ms)).elapsed();
    operation.ended_ms == 0 && age.is_ok_and(|age| age > SLOW)
}

/// `None` also for small ranges, which are counted in one step.
fn count_line(counts: &[u64]) -> Option<String> {
    let rows = counts.iter().copied().fold(0, u64::saturating_add);
    let ranges = output::count(counts.len(), "range");
    (rows > 0).then(|| format!("counting rows: {ranges} to do, {rows} rows read so far"))
}

async fn builds(client: &Client) -> Result<Vec<String>, ClientError> {
    let indexes = client.admin().indexes().await?;
    if indexes.is_empty() {
        return Ok(Vec::new());
    }
    let states = client.admin().index_ranges(&indexes).await?;
    Ok(indexes
        .iter()
        .zip(&states)
        .filter_map(|(index, ranges)| build_line(&index.name, ranges))
        .collect())
}

fn build_line(index: &str, ranges: &[RangeIndex]) -> Option<String> {
    let is_building = ranges.iter().any(|range| range.state == IndexState::Building);
    is_building.then(|| format!("index {index}: {}", RangeIndex::summary(ranges)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::{NodeId, RangeId};

    #[test]
    fn counts_are_shown_once_one_of_them_takes_several_steps() {
        assert_eq!([count_line(&[]), count_line(&[0, 0])], [None, None]);
        let line = count_line(&[0, 5000, 70]);
        assert_eq!(line.as_deref(), Some("counting rows: 3 ranges to do, 5070 rows read so far"));
    }

    #[test]
    fn index_is_shown_only_while_a_range_is_known_to_build_it() {
        let range = |state, percent| RangeIndex {
            range: RangeId(1),
            node: NodeId(1),
            state,
            rows: 0,
            percent,
            bytes: 0,
        };
        let ranges = [range(IndexState::Ready, 0), range(IndexState::Building, 40)];
        assert_eq!(build_line("total", &ranges).as_deref(), Some("index total: building 70 %"));
        assert_eq!([build_line("total", &ranges[..1]), build_line("total", &[])], [None, None]);
    }
}
