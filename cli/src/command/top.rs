//! `top`: the largest groups of an index, live on a terminal.

use super::{aggregate, client, index, live};
use crate::args::{Aggregate, Global, Span, Top};
use crate::failure::Failure;
use crate::output::OutputFormat;
use isotherm_client::aggregate::{Exact, Figure, GROUPS_MAX, GroupResult, QueryText};
use isotherm_client::{AggregateOptions, Client};
use std::cmp::Ordering;
use std::io::IsTerminal;
use std::time::Instant;

pub async fn run(global: &Global, top: Top) -> Result<(), Failure> {
    let client = client(global)?;
    let is_live = !top.once && std::io::stdout().is_terminal();
    live::watch(is_live, || show(global, &client, &top, is_live)).await
}

/// Looks the index up every time, so that a live view of a dropped index ends instead of scanning all rows.
async fn show(global: &Global, client: &Client, top: &Top, is_live: bool) -> Result<(), Failure> {
    let (name, by) = (top.name.as_str(), top.by.as_str());
    let index = index::find(client, name).await?;
    if index.group_by.is_empty() {
        let why = format!("the index {name} has no groups: create one with --group-by");
        return Err(Failure::usage(why));
    }
    let has = |function: &str| index.functions.split(',').any(|f| f.trim() == function);
    let functions = match has(by) {
        true => index.functions.clone(),
        false if by == "count" => format!("count,{}", index.functions),
        false => {
            let why = format!("the index {name} has no {by}: it has {}", index.functions);
            return Err(Failure::usage(why));
        }
    };
    let args = Aggregate {
        span: Span { prefix: None, from: None, to: None },
        functions,
        value: index.value,
        filter: None,
        group_by: Some(index.group_by),
        max_groups: GROUPS_MAX,
        no_index: false,
        at: None,
        number_strings: false,
        explain: false,
        trace: false,
        watch: false,
    };
    let query = QueryText {
        functions: args.functions.clone(),
        value: args.value.clone(),
        filter: String::new(),
        group_by: args.group_by.clone().unwrap_or_default(),
        groups_max: args.max_groups,
    };
    let started = Instant::now();
    let options = AggregateOptions { span: index.span, query, at: None, no_index: false };
    let computed = client.aggregate(options).await.map_err(|mut error| {
        if error.unusable_rows_at().is_some() {
            isotherm_client::aggregate::advise_for_index(&mut error.message, name);
        }
        error
    });
    let mut done = match computed {
        Err(error) if is_live && let Some(at) = error.unusable_rows_at() => {
            return live::show_error(global.format(), at, &error.message, true);
        }
        done => done?,
    };
    let size_of = |group: &GroupResult| {
        group.figures.iter().find(|(f, _)| f.to_string() == by).and_then(|(_, figure)| size(figure))
    };
    let groups = std::mem::take(&mut done.response.groups).into_iter();
    let mut sized: Vec<_> = groups.map(|group| (size_of(&group), group)).collect();
    // Equal groups stay in the order of their names.
    sized.sort_by(|(a, _), (b, _)| compare(b, a));
    sized.truncate(top.limit as usize);
    done.response.groups = sized.into_iter().map(|(_, group)| group).collect();
    if is_live && global.format() == OutputFormat::Table {
        live::clear_screen()?;
    }
    aggregate::print(global, &args, &done, &[], started.elapsed(), None)
}

/// The value of a result: the nearest double, and the exact number, which decides between equal doubles.
type Size = (f64, Option<Exact>);

/// `None`: there is no result.
fn size(figure: &Figure) -> Option<Size> {
    let text = match figure {
        Figure::None => return None,
        Figure::Number(digits) => digits,
        Figure::Special(special) => *special,
    };
    Some((text.parse().unwrap_or(f64::NAN), Exact::parse(text.as_bytes())))
}

/// Groups without a result are the smallest.
fn compare(a: &Option<Size>, b: &Option<Size>) -> Ordering {
    match (a, b) {
        (Some(a), Some(b)) => a.0.total_cmp(&b.0).then_with(|| a.1.cmp(&b.1)),
        (a, b) => a.is_some().cmp(&b.is_some()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_ordered_by_the_value_of_their_result() {
        let number = |digits: &str| Figure::Number(digits.to_owned());
        let ascending = [
            Figure::None,
            number("-10"),
            number("9.5"),
            number("10"),
            number("9007199254740993"),
            number("9007199254740994"),
            number("1e300"),
            Figure::Special("Infinity"),
        ];
        assert!(ascending.is_sorted_by(|a, b| compare(&size(a), &size(b)) == Ordering::Less));
    }
}
