//! Times in PostgreSQL's dialect, where a `timestamptz` is interpreted in the session's zone.
//!
//! A value can be a date although its type is a timestamp, as after `date_trunc('day', …)`. That keeps the plans of a
//! session in UTC equal to the native ones.

mod arithmetic;
mod conversions;
mod functions;
mod parts;
mod periods;
mod places;
mod texts;
