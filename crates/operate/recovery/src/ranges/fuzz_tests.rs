//! Files of plans with any content.

use super::plan::Plan;
use isotherm_fuzz::fuzz;

const SAMPLE: &str = r#"{"format": 1, "cluster": "7", "follows_plan": "0", "lost_nodes": [2, 3],
"ranges": [{"range": 1, "from": "", "to": "m", "continues_on_node": 1, "writes_may_be_missing_after": "2026-01-02T03:04:05.678Z"}],
"transactions_in_doubt": [{"id": "1f", "lost": "home", "home": "a", "keys": ["x", {"hex": "ff"}], "may_have_committed_after": null}],
"spans_without_copy": [{"from": {"hex": "ff00"}, "to": ""}]}"#;

#[test]
fn plan_of_any_text_is_refused_or_can_be_written_again() {
    assert_eq!(Plan::from_json(SAMPLE.as_bytes()).map(|plan| plan.emptied()), Ok(1));
    fuzz("recovery_plan", [SAMPLE], |input| {
        let Ok(plan) = Plan::from_json(input) else { return };
        let written = plan.to_json();
        assert_eq!(Plan::from_json(written.as_bytes()), Ok(plan));
    });
}
