//! The paths of the console.

use crate::files::{INDEX, PageFile, file};
use crate::query::{self, Queries};
use crate::{activity_json, json};
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{Extensions, HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn, map_response};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use futures::{Stream, StreamExt, stream};
use isotherm_client::aggregate::{Figure, GroupResult, QueryText};
use isotherm_client::{
    AggregateOptions, Client, ClientError, ClientOptions, ErrorKind, HotKey, HotRange, KeyRange,
    QueryId, RangeLocation,
};
use isotherm_net::{Peer, Role, is_secured, own_identity, own_token};
use isotherm_types::RangeId;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Interval at which an open page gets the state of the cluster.
const LIVE_INTERVAL: Duration = Duration::from_secs(2);
/// While a state is late, a comment at this interval tells the page that its connection still works.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(1);
/// Most open pages. Each takes one of the connections that health checks need, too.
const PAGES_MAX: usize = 64;
/// Most load histories that are read at the same time.
const HISTORIES_MAX: usize = 2;
/// Most ranges in a list.
const RANGES_LISTED_MAX: usize = 1000;
/// Most groups of an index that are shown.
const GROUPS_LISTED_MAX: usize = 20;
/// Most groups of an index that are read: as many as one range can have. An open page reads them every two seconds,
/// into the memory of a process that also serves the cluster.
const GROUPS_READ_MAX: u32 = 100_000;
/// Most totals that are computed at the same time.
const TOTALS_MAX: usize = 2;
/// Most statements in the list of costs.
const STATEMENTS_LISTED_MAX: usize = 200;
/// Most lists of running queries or of costs that are gathered at the same time.
const LISTS_MAX: usize = 4;
/// Headers of every response: the page uses nothing but its own files, and no other site may show it. The browser keeps no
/// copy, which its button Back would show as current, also after a sign-out.
const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
];

struct Console {
    client: Client,
    free_pages: Arc<Semaphore>,
    /// A long history has about 100 MB while it is sent.
    histories: Semaphore,
    totals: Semaphore,
    lists: Semaphore,
}

type Shared = State<Arc<Console>>;

/// A response in JSON: a value, or what went wrong.
struct Answer(Result<Value, ClientError>);

impl IntoResponse for Answer {
    fn into_response(self) -> Response {
        let (status, value) = match self.0 {
            Ok(value) => (StatusCode::OK, value),
            Err(error) => {
                let status = match error.kind {
                    ErrorKind::NotFound => StatusCode::NOT_FOUND,
                    ErrorKind::Invalid => StatusCode::BAD_REQUEST,
                    _ => StatusCode::SERVICE_UNAVAILABLE,
                };
                (status, json!({"error": error.message}))
            }
        };
        (status, [(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
    }
}

impl IntoResponse for PageFile {
    fn into_response(self) -> Response {
        ([(header::CONTENT_TYPE, self.kind)], self.text).into_response()
    }
}

/// The console of the cluster whose meta service is at the addresses `meta`, below the path `base`: empty, or with a
/// slash at its begin only. The first routes show only what the rights of the viewer allow. The second ones show all keys, so
/// the caller must keep them to administrators.
pub fn routes(meta: Vec<String>, base: &str) -> Result<(Router, Router), ClientError> {
    let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() })?;
    let queries = Arc::new(Queries::new(client.clone()));
    let free_pages = Arc::new(Semaphore::new(PAGES_MAX));
    let console = Arc::new(Console {
        client,
        free_pages,
        histories: Semaphore::new(HISTORIES_MAX),
        totals: Semaphore::new(TOTALS_MAX),
        lists: Semaphore::new(LISTS_MAX),
    });
    let find = |Path(name): Path<String>| async move { file(&name).ok_or(StatusCode::NOT_FOUND) };
    let path = |path: &str| format!("{base}{path}");
    let for_users = Router::new()
        .route(&path("/"), get(|| async { INDEX }))
        .route(&path("/console/{*name}"), get(find))
        .route(&path("/api/viewer"), get(viewer))
        .route(&path("/api/query"), post(query::run).with_state(queries))
        .route(&path("/api/running"), get(running))
        .route(&path("/api/running/{id}"), delete(cancel))
        .route(&path("/api/statements"), get(statements))
        .with_state(console.clone());
    let for_administrators = Router::new()
        .route(&path("/api/live"), get(live))
        .route(&path("/api/load/{after_ms}"), get(load))
        .route(&path("/api/activity/{after_ms}"), get(activity))
        .route(&path("/api/ranges"), get(ranges))
        .route(&path("/api/ranges/{id}"), get(explain))
        .route(&path("/api/keys/{key}"), get(range_of_key))
        .route(&path("/api/indexes"), get(indexes))
        .route(&path("/api/indexes/{name}"), get(totals))
        .route(&path("/api/indexes/{name}/{position}"), get(sorted_totals))
        .route(&path("/api/settings"), get(settings))
        .with_state(console);
    let guarded = |routes: Router| {
        routes
            .layer(from_fn(only_own_requests))
            .layer(map_response(|response: Response| async move { (HEADERS, response) }))
    };
    Ok((guarded(for_users), guarded(for_administrators)))
}

/// Refuses requests for data that a page of another site sends. It could not read the response, but would cause work.
async fn only_own_requests(request: Request, next: Next) -> Response {
    let site = request.headers().get("sec-fetch-site").map(HeaderValue::as_bytes);
    if site == Some(b"cross-site") && request.uri().path().contains("/api/") {
        return StatusCode::FORBIDDEN.into_response();
    }
    next.run(request).await
}

/// The state of the cluster, or why it is unknown.
async fn cluster(client: &Client) -> Value {
    let admin = client.admin();
    let (health, operations, diagnosis) =
        tokio::join!(admin.health(), admin.operations(), admin.diagnose());
    // An older leader of the meta service has no diagnosis.
    let diagnosis = match diagnosis {
        Ok(found) => {
            activity_json::diagnosis(&found, |finding, key| finding["key"] = json::key(key).into())
        }
        Err(error) => json!({"error": error.message}),
    };
    match health.and_then(|health| Ok((health, operations?))) {
        Ok((status, operations)) => json!({
            "diagnosis": diagnosis,
            "status": json::status(&status),
            "operations": operations.iter().map(json::operation).collect::<Vec<_>>(),
        }),
        Err(error) => json!({"error": error.message}),
    }
}

/// The state of the cluster now and at every interval, as long as the page is open.
fn states(client: Client) -> impl Stream<Item = Result<Event, Infallible>> {
    let now = stream::once(async {});
    let later = stream::unfold((), |()| async {
        tokio::time::sleep(LIVE_INTERVAL).await;
        Some(((), ()))
    });
    now.chain(later).then(move |()| {
        let client = client.clone();
        async move { Ok(Event::default().data(cluster(&client).await.to_string())) }
    })
}

async fn live(State(console): Shared) -> Response {
    let Ok(page) = console.free_pages.clone().try_acquire_owned() else {
        let why = "too many pages are open at this process: close some, or open one at another";
        return (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    };
    let states = states(console.client.clone()).map(move |state| {
        let _counted = &page;
        state
    });
    Sse::new(states).keep_alive(KeepAlive::new().interval(KEEP_ALIVE_EVERY)).into_response()
}

async fn load(State(console): Shared, Path(after_ms): Path<u64>) -> Answer {
    let _permit = console.histories.acquire().await;
    let admin = console.client.admin();
    let (history, activity) =
        tokio::join!(admin.load_history(after_ms), admin.activity_history(after_ms));
    // An older leader of the meta service knows no hot prefixes.
    Answer(history.map(|history| json::load_history(&history, &activity.unwrap_or_default())))
}

async fn activity(State(console): Shared, Path(after_ms): Path<u64>) -> Response {
    let _permit = console.histories.acquire().await;
    match console.client.admin().activity_history(after_ms).await {
        Ok(history) => {
            ([(header::CONTENT_TYPE, "application/json")], activity_json::history(&history))
                .into_response()
        }
        Err(error) => Answer(Err(error)).into_response(),
    }
}

/// A range, with its own ones of `hot_keys` and the newest decision about it.
fn listed(range: &RangeLocation, hot: Option<&HotRange>, hot_keys: &[HotKey]) -> Value {
    let mut object = json::range(range);
    object["hot_keys"] = json::hot_keys(hot_keys, range.descriptor.id);
    object["decision"] = hot.and_then(|h| h.decision.as_ref()).map(json::decision).into();
    object
}

async fn ranges(State(console): Shared) -> Answer {
    let admin = console.client.admin();
    let all = KeyRange::all();
    let found = tokio::try_join!(
        admin.hot_report(RANGES_LISTED_MAX as u32),
        admin.first_ranges(&all, RANGES_LISTED_MAX)
    );
    Answer(found.map(|(report, first)| {
        let (hot, hot_keys) = (&report.ranges, report.hot_keys.as_slice());
        let by_id: HashMap<_, _> = first.iter().map(|r| (r.descriptor.id, r)).collect();
        let hot_ids: HashMap<_, _> = hot.iter().map(|h| (h.range, h)).collect();
        let hottest = hot.iter().map(|hot| match by_id.get(&hot.range) {
            Some(range) => listed(range, Some(hot), hot_keys),
            // It is not among the first ones.
            None => json!({
                "id": hot.range.get(),
                "start": json::key(&hot.start),
                "end": json::key(&hot.end),
                "leader": hot.leader.map(|node| node.get()),
                "load": json::load(&hot.load),
                "hot_keys": json::hot_keys(hot_keys, hot.range),
                "decision": hot.decision.as_ref().map(json::decision),
            }),
        });
        let others = first.iter().filter(|range| !hot_ids.contains_key(&range.descriptor.id));
        let others = others.map(|range| listed(range, None, &[]));
        hottest.chain(others).take(RANGES_LISTED_MAX).collect()
    }))
}

async fn explain(State(console): Shared, Path(id): Path<u64>) -> Answer {
    let admin = console.client.admin();
    let id = RangeId(id);
    let found = tokio::try_join!(admin.range(id), admin.explain_with_hot_keys(id));
    Answer(found.map(|(range, (explanation, hot_keys))| {
        let mut object = json::range(&range);
        let key = |sample: &isotherm_client::KeySample| {
            json!({"key": json::key(&sample.key), "share": sample.share})
        };
        object["keys"] = explanation.load.keys.iter().map(key).collect();
        object["hot_keys"] = json::hot_keys(&hot_keys, id);
        object["decisions"] = explanation.decisions.iter().map(json::decision).collect();
        object
    }))
}

async fn range_of_key(State(console): Shared, Path(key): Path<String>) -> Answer {
    let invalid = |_| ClientError::new(ErrorKind::Invalid, "the key is not hexadecimal");
    let found = async {
        let key = hex::decode(key).map_err(invalid)?;
        console.client.admin().range_of_key(&key).await
    };
    Answer(found.await.map(|range| json::range(&range)))
}

async fn indexes(State(console): Shared) -> Answer {
    let admin = console.client.admin();
    let found = async {
        let indexes = admin.indexes().await?;
        let ranges = admin.index_ranges(&indexes).await?;
        Ok(indexes.iter().zip(&ranges).map(|(index, ranges)| json::index(index, ranges)).collect())
    };
    Answer(found.await)
}

/// The current totals of an index: the groups with the most rows.
async fn totals(State(console): Shared, Path(name): Path<String>) -> Answer {
    largest_groups(&console, &name, None).await
}

/// The same, but the groups with the highest result of the function at `position`.
async fn sorted_totals(
    State(console): Shared,
    Path((name, position)): Path<(String, usize)>,
) -> Answer {
    largest_groups(&console, &name, Some(position)).await
}

async fn largest_groups(console: &Console, name: &str, position: Option<usize>) -> Answer {
    let _permit = console.totals.acquire().await;
    let found = async {
        let index =
            console.client.admin().indexes().await?.into_iter().find(|index| index.name == name);
        let index =
            index.ok_or_else(|| ClientError::new(ErrorKind::NotFound, "there is no such index"))?;
        let query = QueryText {
            functions: index.functions,
            value: index.value,
            group_by: index.group_by,
            groups_max: GROUPS_READ_MAX,
            ..QueryText::default()
        };
        let options = AggregateOptions { span: index.span, query, ..AggregateOptions::default() };
        let done = console.client.aggregate(options).await.map_err(|mut error| {
            // The query of an index is valid, so unless a row is at fault, its result is too large.
            if error.unusable_rows_at().is_some() {
                isotherm_client::aggregate::advise_for_index(&mut error.message, name);
            } else if error.kind == ErrorKind::Invalid {
                error.message = format!("too many groups for this page: use `isotherm top {name}`");
            }
            error
        });
        let mut groups = done?.response.groups;
        groups.sort_by_key(|group| Reverse(group.rows));
        if let Some(position) = position {
            groups = by_result(groups, position)?;
        }
        let largest: Vec<_> = groups.iter().take(GROUPS_LISTED_MAX).map(json::group).collect();
        Ok(json!({"groups": groups.len(), "largest": largest}))
    };
    Answer(found.await)
}

/// The highest result first, and groups without one last. Results that differ only after 15 digits keep their order.
fn by_result(groups: Vec<GroupResult>, position: usize) -> Result<Vec<GroupResult>, ClientError> {
    let with_result = |group: GroupResult| match group.figures.get(position) {
        Some((_, Figure::Number(digits))) => {
            Ok((digits.parse().unwrap_or(f64::NEG_INFINITY), group))
        }
        Some(_) => Ok((f64::NEG_INFINITY, group)),
        None => Err(ClientError::new(ErrorKind::NotFound, "the index has no such function")),
    };
    let mut groups = groups.into_iter().map(with_result).collect::<Result<Vec<_>, _>>()?;
    groups.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    Ok(groups.into_iter().map(|(_, group)| group).collect())
}

/// Who looks at the page, so that it offers only what that viewer may use. Each route still checks the rights itself.
async fn viewer(State(console): Shared, headers: HeaderMap, request: Extensions) -> Answer {
    let sender = request.get::<(Peer, SocketAddr)>().map(|(sender, _)| sender.clone());
    let authorization = headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
    let can_sign_out =
        sender.is_some() && authorization.is_some_and(|value| value.starts_with(b"Basic "));
    // `isotherm console` has the rights of its own certificate or token.
    let known = sender.or_else(|| own_identity().filter(|_| own_token().is_none()));
    let is_administrator = match &known {
        Some(peer) => peer.role >= Role::Admin,
        None if !is_secured() => true,
        // Only the cluster knows the user of a token.
        None => match console.client.admin().settings_without_users().await {
            Ok(_) => true,
            Err(error) if error.kind == ErrorKind::Condition => false,
            Err(error) => return Answer(Err(error)),
        },
    };
    let grants = known.as_ref().and_then(|peer| peer.grants.as_deref());
    let prefixes: Option<Vec<String>> =
        grants.map(|all| all.iter().map(|grant| json::key(&grant.prefix)).collect());
    let name: Option<String> = known.as_ref().map(|peer| peer.name.to_string());
    Answer(Ok(json!({
        "name": name,
        "is_administrator": is_administrator,
        "prefixes": prefixes,
        "can_sign_out": can_sign_out,
    })))
}

/// The name of a viewer who is no administrator. The nodes cannot restrict that viewer, because they see only this process.
fn restricted_to(request: &Extensions) -> Option<Arc<str>> {
    let (viewer, _) = request.get::<(Peer, SocketAddr)>()?;
    (viewer.role < Role::Admin).then(|| viewer.name.clone())
}

async fn running(State(console): Shared, request: Extensions) -> Answer {
    let _permit = console.lists.acquire().await;
    let list = console.client.admin().queries(restricted_to(&request).as_deref()).await;
    Answer(list.map(|list| json::queries(&list)))
}

async fn statements(State(console): Shared, request: Extensions) -> Answer {
    let _permit = console.lists.acquire().await;
    let list = console.client.admin().statement_costs(restricted_to(&request).as_deref()).await;
    Answer(list.map(|mut list| {
        list.statements.truncate(STATEMENTS_LISTED_MAX);
        json::statements(&list)
    }))
}

/// A page of another site can send `DELETE` only with a permission, which it never gets.
async fn cancel(State(console): Shared, Path(id): Path<String>, request: Extensions) -> Answer {
    let (admin, user) = (console.client.admin(), restricted_to(&request));
    let cancelled = match id.parse::<QueryId>() {
        Ok(id) => admin.cancel_query(id, user.as_deref()).await,
        Err(error) => Err(error),
    };
    Answer(cancelled.map(|()| json!({"cancelled": id})))
}

async fn settings(State(console): Shared) -> Answer {
    let settings = console.client.admin().settings().await;
    Answer(settings.map(|settings| settings.iter().map(json::setting).collect()))
}
