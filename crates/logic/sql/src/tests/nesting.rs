//! No statement, row or plan overflows the stack of a node.

use super::table::{Table, WHOLE, fold};
use crate::depth::{DEPTH_MAX, PARSER_DEPTH_MAX, TOKENS_MAX, TOO_DEEP};
use crate::{Context, Statement};
use fastrand::Rng;
use isotherm_fuzz::{nested, on_node_stack};
use isotherm_plan::expr::{Expr, Op};
use isotherm_plan::{Plan, PlanError};
use isotherm_types::limits::SQL_BYTES_MAX;
use sqlparser::dialect::DuckDbDialect;
use sqlparser::keywords::ALL_KEYWORDS;
use sqlparser::tokenizer::{Token, Tokenizer};

/// The forms of one part of the grammar. In each, `#` stands for what is inside.
pub(super) struct Grammar {
    pub places: &'static [&'static str],
    pub forms: &'static [&'static str],
    pub leaf: &'static str,
}

pub(super) const GRAMMARS: [Grammar; 6] = [
    Grammar {
        places: &["SELECT # FROM t", "SELECT 1 FROM t WHERE #", "SELECT 1 FROM t ORDER BY (1,#)"],
        forms: &[
            "(#)",
            "[#]",
            "{a:#}",
            "{fn #}",
            "a[#]",
            "abs(#)",
            "CAST(# AS INT)",
            "CASE WHEN a THEN # END",
            "NOT #",
            "- #",
            "INTERVAL #",
            "a IN(#)",
            "f()OVER(ORDER BY #)",
            "(WITH u AS (VALUES(1)) SELECT #)",
            "#+1",
            "#||a",
            "#=a",
            "# OR a",
            "#::INT",
            "# NOTNULL",
            "#.a",
            "#[0]",
            "#->a",
            "# LIKE a ESCAPE '!'",
            "# BETWEEN 1 AND 2",
            "# AT TIME ZONE a",
        ],
        leaf: "qty",
    },
    Grammar {
        places: &["SELECT 1 FROM #", "SELECT (WITH u AS (VALUES(1)) SELECT 1 FROM #)"],
        forms: &[
            "(#)",
            "(t JOIN #)",
            "# JOIN t",
            "# UNPIVOT(a FOR b IN(c))",
            "# PIVOT(f() FOR b IN(1))",
            "# UNION SELECT 1",
            "# EXCEPT VALUES(1)",
        ],
        leaf: "t",
    },
    Grammar {
        places: &["SELECT a::# FROM t", "SELECT # 'a'"],
        forms: &[
            "ARRAY<# >",
            "STRUCT(a #)",
            "STRUCT<a # >",
            "UNION(a #)",
            "TABLE(a #)",
            "MAP(INT,#)",
            "#[]",
            "# ARRAY",
        ],
        leaf: "INT",
    },
    Grammar {
        places: &["SELECT 1 FROM JSON_TABLE(a,'' COLUMNS(#))"],
        forms: &["NESTED''COLUMNS(#)", "NESTED''COLUMNS(#"],
        leaf: "a INT PATH ''",
    },
    Grammar {
        places: &["SELECT 1 FROM t MATCH_RECOGNIZE(PATTERN(#) DEFINE a AS 1)"],
        forms: &["(#)", "a|#", "#*"],
        leaf: "a",
    },
    Grammar {
        places: &["#"],
        forms: &[
            "(#)",
            "SELECT(#)",
            "SELECT EXISTS(#)",
            "SELECT 1 IN(#)",
            "VALUES((#))",
            "SELECT*FROM(#)",
            "SELECT*FROM(#)LIMIT 1",
            "SELECT 1 FROM t LEFT JOIN(#)ON FALSE",
            "SELECT*FROM generate_series(1,(#))",
            "WITH u AS(#)SELECT*FROM u",
            "SELECT 1 UNION(#)",
            "# UNION ALL SELECT 1",
            "# UNION SELECT 1 UNION ALL SELECT 1",
        ],
        leaf: "SELECT max(qty) FROM t",
    },
];

pub(super) fn repeated(form: &str, inner: &str, depth: usize) -> String {
    let (open, close) = form.split_once('#').expect("a form");
    nested(open, inner, close, depth)
}

fn tokens(text: &str) -> usize {
    let all = Tokenizer::new(&DuckDbDialect, &text.replace('#', " ")).tokenize().expect(text);
    all.iter().filter(|token| !matches!(token, Token::Whitespace(_))).count()
}

/// The statement in which `form` is repeated as often as the limits of size allow.
fn longest(place: &str, form: &str, leaf: &str) -> String {
    let by_bytes = (SQL_BYTES_MAX - place.len() - leaf.len()) / (form.len() - 1);
    let by_tokens = (TOKENS_MAX - tokens(place) - tokens(leaf)) / tokens(form);
    place.replace('#', &repeated(form, leaf, by_bytes.min(by_tokens)))
}

fn check(sql: &str) {
    // Without the rights for its span, a statement is dropped before it is planned.
    let outcome = Statement::parse(sql, Context::default())
        .and_then(|_dropped| Table::orders().run(sql, Context::default(), WHOLE));
    if let Err(error) = outcome {
        assert!(!error.0.contains("shorten it"), "only its size was checked: {sql:.200}");
        assert!(error.0.len() < 1000 && !error.0.starts_with("a plan or"), "{sql:.200}: {error}");
    }
}

#[test]
fn every_bracket_and_chain_is_answered_or_refused_at_any_depth() {
    on_node_stack(|| {
        let mut random = Rng::with_seed(1);
        for Grammar { places, forms, leaf } in GRAMMARS {
            for (place, form) in
                places.iter().flat_map(|place| forms.iter().map(move |form| (place, form)))
            {
                check(&longest(place, form, leaf));
                check(&place.replace('#', &repeated(form, leaf, DEPTH_MAX - 2)));
                let around =
                    repeated(forms[random.usize(..forms.len())], "#", random.usize(..DEPTH_MAX));
                check(&longest(&place.replace('#', &around), form, leaf));
            }
        }
    });
}

/// The parser drops the chain where it finds the error, with whatever stack its own levels have left.
#[test]
fn chain_with_a_syntax_error_is_refused_at_every_depth() {
    on_node_stack(|| {
        for depth in 0..PARSER_DEPTH_MAX / 2 {
            let sql = longest(&format!("SELECT {}#+", "1+(".repeat(depth)), "#+1", "1");
            assert!(Statement::parse(&sql, Context::default()).is_err());
        }
    });
}

#[test]
fn every_keyword_is_answered_or_refused_at_any_depth() {
    on_node_stack(|| {
        let mut random = Rng::with_seed(1);
        for keyword in ALL_KEYWORDS {
            let forms =
                ["@ #", "# @", "# @ a", "# @(a)", "@(#)", "@(a #)", "@[#]", "@{#}", "@<# >"]
                    .map(|form| form.replace('@', keyword));
            let Grammar { places, leaf, .. } = GRAMMARS[random.usize(..3)];
            let (place, form) = (places[0], &forms[random.usize(..forms.len())]);
            check(&place.replace('#', &repeated(form, leaf, DEPTH_MAX - 2)));
            // Only the first forms get past the count of brackets.
            check(&longest(place, &forms[random.usize(..4)], leaf));
        }
    });
}

#[test]
fn nesting_is_answered_up_to_its_limit_and_named_beyond_it() {
    on_node_stack(|| {
        for (form, leaf, expected) in [
            ("(#)", "qty", "2"),
            ("TRY_CAST(# AS INT)", "qty", "2"),
            ("CASE WHEN FALSE THEN 0 ELSE # END", "qty", "2"),
            ("NOT #", "TRUE", "false"),
            ("#+1", "qty", "65"),
        ] {
            let ask = |depth| {
                Table::orders()
                    .ask(&format!("SELECT {} FROM t LIMIT 1", repeated(form, leaf, depth)))
            };
            assert_eq!(ask(DEPTH_MAX - 1).as_deref(), Ok(expected), "{form}");
            for depth in (DEPTH_MAX..PARSER_DEPTH_MAX + 4).chain([400]) {
                assert_eq!(ask(depth).expect_err(form).0, TOO_DEEP, "{depth} of {form}");
            }
        }
        let chain = longest("SELECT count(*) FROM t WHERE #", "# OR a", "a");
        assert_eq!(Table::of([r#"{"a":true}"#]).ask(&chain).as_deref(), Ok("1"));
    });
}

#[test]
fn json_of_any_depth_is_read_by_the_longest_path() {
    const DEPTH: usize = 100_000;
    on_node_stack(|| {
        for (form, step) in [("[#]", "[0]"), (r#"{"a":#}"#, ".a")] {
            let whole = repeated(form, "1", DEPTH);
            let table = Table::of([&whole[..], &whole[..whole.len() / 2]]);
            let ask = |sql: &str| table.run(sql, Context::default(), WHOLE);
            let length = |steps, keys| {
                ask(&format!("SELECT length(_value{}::TEXT) FROM t {keys}", step.repeat(steps)))
            };
            let expected = repeated(form, "1", DEPTH - 128).len().to_string();
            assert_eq!(length(128, "WHERE _key = 't/0'"), Ok(expected));
            assert_eq!(length(128, "WHERE _key = 't/1'").is_err(), step == ".a");
            assert!(length(129, "").expect_err("too long").0.contains("128 steps"));
            assert!(ask("DESCRIBE t").expect("described").starts_with("_key,text"));
        }
    });
}

#[test]
fn deepest_plan_that_a_node_accepts_is_evaluated() {
    on_node_stack(|| {
        let cursor = Statement::parse("SELECT qty FROM t WHERE qty = 2", Context::default())
            .and_then(|statement| Table::default().plan(&statement))
            .expect("valid");
        let ((plan, span), table) = (cursor.next_read().expect("a query"), Table::orders());
        let mut plan = plan.clone();
        let refusal = loop {
            let deeper = Expr::Call(Op::CastBool, Vec::from_iter(plan.condition));
            plan.condition = Some(plan.program.push(deeper));
            match Plan::decode(&plan.encode().expect("encodes")) {
                Ok(sent) => {
                    let page = fold(&sent, &table.rows(span), 8).expect("evaluated").into_page();
                    assert_eq!(page.rows.len(), 1);
                }
                Err(refusal) => break refusal,
            }
        };
        assert!(matches!(refusal, PlanError::Limit(why) if why.contains("too deeply")));
    });
}

#[test]
fn longest_chains_of_joins_and_of_with_fit_the_stack() {
    on_node_stack(|| {
        let joins = String::from_iter((0..126).map(|n| format!(" LEFT JOIN u u{n} USING (qty)")));
        let sql = format!("WITH u AS (SELECT 2 qty) SELECT count(u125.qty) FROM t{joins}");
        assert_eq!(Table::orders().run(&sql, Context::default(), WHOLE).as_deref(), Ok("1"));
        // Merged queries nest their expressions far deeper than one can be written.
        for (count, casts) in [(25, 60), (DEPTH_MAX - 2, 20), (300, 0)] {
            let cast = repeated("#::INT", "x", casts);
            let with = (0..count).map(|n| format!(",q{} AS (SELECT {cast} x FROM q{n})", n + 1));
            let with = String::from_iter(with);
            check(&format!(
                "WITH q0 AS (SELECT qty x FROM t){with} SELECT x, (SELECT 1) FROM q{count}"
            ));
        }
    });
}
