//! Tests of whole members, by subject.

mod bootstrap;
mod catalog;
mod fixtures;
mod generations;
mod history;
mod imports;
mod leadership;
mod limits;
mod log_check;
mod operations;
mod oracle;
mod processes;
mod range_map;
mod recorder;
mod registration;
mod scheduling;
mod settings;
mod status;
mod streams;
mod test_member;
mod upgrade;
