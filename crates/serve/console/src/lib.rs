//! The console: pages that show in a browser what a cluster does. It changes no data and no setting.
//!
//! Every process of a cluster serves it on its HTTP port, and `isotherm console` on the machine of an operator. The data
//! come from the meta service, through the Rust client.
//!
//! | path | what |
//! |---|---|
//! | `/` | the page; its scripts and styles are below `/console/` |
//! | `/api/viewer` | the name of the viewer, and what that viewer may use |
//! | `/api/live` | the state of the cluster and its diagnosis, every two seconds (server-sent events) |
//! | `/api/load/MS` | the load of all keys since a time, in milliseconds since 1970 |
//! | `/api/activity/MS` | latencies, failures, resources, hot prefixes and events since such a time |
//! | `/api/query` | the results of a SQL statement (`POST`), for every user |
//! | `/api/running`, `/api/running/ID` | the running queries, of which users see their own; `DELETE` cancels one |
//! | `/api/statements` | the SQL statements that have taken the most time, of which users see their own |
//! | `/api/ranges` | the first ranges, the hottest before the others, with their hot keys and the last decision about each |
//! | `/api/ranges/ID` | the hot keys of a range, and the recent decisions about it |
//! | `/api/keys/KEY` | the range of a key, which is given in hexadecimal |
//! | `/api/indexes`, `/api/settings` | indexes with their state; settings |
//! | `/api/indexes/NAME`, `/api/indexes/NAME/N` | the totals of an index: its groups with the most rows, or with the highest result of function N |
//!
//! | module | what |
//! |---|---|
//! | `routes` | the paths above |
//! | `query` | runs a statement with the rights of the viewer |
//! | `files` | the files of the page, which are part of the binary |
//! | `json` | the state of a cluster as JSON, also for the output of commands |
//! | `activity_json` | the same for latencies, events and the diagnosis |
//! | `heat_map` | a file with the load of all keys, to be looked at without a cluster |

pub mod activity_json;
mod files;
mod heat_map;
pub mod json;
mod query;
mod routes;

pub use heat_map::heat_map_page;
pub use routes::routes;
