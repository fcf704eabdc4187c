//! A query as kept totals see it.

use isotherm_aggregate::Job;
use isotherm_totals::{MissReason, Template};
use isotherm_types::Timestamp;
use std::sync::{Arc, OnceLock};

/// A plan that a kept total may answer. All its parts share this.
pub struct Repeatable {
    /// Timestamp to read at.
    pub at: Timestamp,
    job: Arc<Job>,
    template: OnceLock<Result<Arc<Template>, MissReason>>,
}

impl Repeatable {
    /// `None` for a job that computes no total of SQL, and so needs no reason.
    pub(crate) fn of(
        job: &Arc<Job>,
        at: Timestamp,
        no_index: bool,
    ) -> Option<Result<Self, MissReason>> {
        let Job::Select(plan, _) = &**job else { return None };
        let checked = match job.columns() {
            _ if job.is_paged() => return None,
            _ if no_index => Err(MissReason::Bypassed),
            None => Err(MissReason::NeedsRows),
            Some(_) => Template::check(plan),
        };
        Some(checked.map(|()| Self { at, job: job.clone(), template: OnceLock::new() }))
    }

    /// It is made at the first call, so that a query of few rows does not pay for it.
    pub fn template(&self) -> Result<&Arc<Template>, MissReason> {
        let template = self.template.get_or_init(|| match &*self.job {
            Job::Select(plan, _) => Template::of(plan).map(Arc::new),
            Job::Totals(_) => Err(MissReason::NeedsRows),
        });
        template.as_ref().map_err(|why| *why)
    }
}
