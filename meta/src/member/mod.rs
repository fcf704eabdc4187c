//! One member of the group of the meta service, as all other modules use it.
//!
//! | module | what |
//! |---|---|
//! | `meta` | the agreed state, the leader, proposals |
//! | `member_client` | what members ask each other |
//! | `roster` | the zone of each member, and when it started |
//! | `voter_readmission` | when a member with an empty data directory votes again |
//! | `voter_watch` | which members keep up with the leader |
//! | `disk_watch` | the free space of the member's disk |

mod disk_watch;
mod link_watch;
mod member_client;
mod meta;
mod roster;
mod voter_readmission;
mod voter_watch;

pub(crate) use disk_watch::DiskWatch;
pub(crate) use link_watch::{LinkWatch, MemberPings};
pub(crate) use member_client::{MemberClient, MemberReport, ask_all};
pub(crate) use meta::{Meta, unexpected};
pub(crate) use roster::Roster;
pub(crate) use voter_readmission::{
    JoinOutcome, VoterReadmission, initial_role, was_admitted_with,
};
pub(crate) use voter_watch::VoterWatch;
