//! Calls of functions.

use super::state::{Binder, qualified};
use crate::error::{Result, error, fail, unsupported};
use crate::kind::{INT4, INT8, Kind};
use crate::schema::functions::{Class, FUNCTIONS, Signature, has_effect};
use crate::tree::{Call, Calls, EFFECT, Node, Op};
use isotherm_pgtypes::{Datum, Scalar, SqlState};
use sqlparser::ast::{
    DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, WindowSpec, WindowType,
};

impl Binder {
    pub fn arguments(&mut self, args: &[FunctionArg]) -> Result<Vec<Node>> {
        let nodes = args.iter().map(|arg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => self.expr(expr),
            _ => Err(unsupported(format_args!("the argument {arg}"))),
        });
        nodes.collect()
    }

    pub fn call(&mut self, function: &Function) -> Result<Node> {
        let Function {
            name,
            uses_odbc_syntax: _,
            parameters: FunctionArguments::None,
            args,
            within_group,
            filter,
            null_treatment: None,
            over,
        } = function
        else {
            return Err(unsupported(function));
        };
        let name = qualified(name)?.1;
        let list = match args {
            FunctionArguments::None => return self.apply(name, Vec::new()),
            FunctionArguments::Subquery(query) if name == "array" => {
                let query = self.query(query)?;
                return Ok(self.subquery(Op::ArrayOf, query, self.only_column(query)?.array()));
            }
            FunctionArguments::List(list) if within_group.is_empty() => list,
            _ => return Err(unsupported(function)),
        };
        let is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
        let is_plain = !is_distinct && filter.is_none();
        // An aggregate returns a row even from no rows, so an unknown one must not pass for a function that is never reached.
        let is_foreign = name.ends_with("_agg")
            || ["avg", "stddev", "var", "bit_"].iter().any(|start| name.starts_with(start));
        let class = FUNCTIONS
            .get(name)
            .map_or(if is_foreign { Class::Aggregate } else { Class::General }, |one| one.class);
        let (class, partition, order) = match (class, over, &list.clauses[..]) {
            (Class::System | Class::General, None, []) if is_plain => {
                let args = self.arguments(&list.args)?;
                return self.apply(name, args);
            }
            (Class::Set, None, []) if is_plain => (class, &[][..], &[][..]),
            (Class::Aggregate, None, []) => (class, &[][..], &[][..]),
            (Class::Aggregate, None, [FunctionArgumentClause::OrderBy(order)]) => {
                (class, &[][..], &order[..])
            }
            (
                Class::Window,
                Some(WindowType::WindowSpec(WindowSpec {
                    window_name: None,
                    partition_by,
                    order_by,
                    window_frame: None,
                })),
                [],
            ) if is_plain && list.args.is_empty() => (class, &partition_by[..], &order_by[..]),
            _ => return Err(unsupported(function)),
        };
        let admitted = self.scope.admits;
        let Some(earlier) = admitted.iter().position(|one| *one == class) else {
            fail!(GROUPING_ERROR, "{name} is not allowed in this clause or argument");
        };
        self.scope.admits = &admitted[..earlier];
        let args = match &list.args[..] {
            [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if name == "count" => Vec::new(),
            args => self.arguments(args)?,
        };
        let node = self.apply(name, args)?;
        let kind = node.kind;
        let (name, args) = match node.op {
            Op::Call(name) => (name, node.args.to_vec()),
            _ if class == Class::Set => ("unnest", vec![node]),
            // `min` stands in for the unknown aggregate: it is null without rows, as most aggregates are, and its argument
            // fails for any row.
            _ => ("min", vec![node]),
        };
        let filter = filter.iter().map(|filter| self.condition(filter)).collect::<Result<_>>()?;
        let call = Call {
            name,
            args,
            is_distinct,
            filter,
            partition: self.exprs(partition)?,
            order: self.order(order, None)?,
        };
        self.scope.admits = admitted;
        self.register(class, call, kind)
    }

    fn calls(&mut self, class: Class) -> &mut Calls {
        match class {
            Class::Aggregate => &mut self.scope.select.aggregates,
            Class::Window => &mut self.scope.select.windows,
            _ => &mut self.scope.select.sets,
        }
    }

    /// Adds a call to its `SELECT`, and returns the column of its result.
    fn register(&mut self, class: Class, call: Call, kind: Kind) -> Result<Node> {
        if class == Class::Aggregate
            && call.uses() & !EFFECT != 0
            && call.uses() & self.scope.select.from.slots == 0
        {
            return Err(unsupported("an aggregate of the rows of an outer query"));
        }
        if self.calls(class).all.is_empty() {
            let slot = self.slot()?;
            self.calls(class).slot = slot;
            self.scope.select.slots |= 1 << slot;
        }
        let calls = self.calls(class);
        calls.all.push(call);
        Ok(Node::leaf(Op::Column(calls.slot, calls.all.len() - 1), kind))
    }

    /// Checks and converts the arguments of a function.
    pub fn apply(&mut self, name: &str, args: Vec<Node>) -> Result<Node> {
        let op = match (name, &args[..]) {
            ("coalesce", [_, ..]) => Op::Coalesce,
            ("greatest", [_, ..]) => Op::Call("greatest"),
            ("least", [_, ..]) => Op::Call("least"),
            ("nullif", [a, b]) => {
                let test = self.binary("=", a.clone(), b.clone())?;
                let is_converted = matches!(a.kind, Kind::Untyped | Kind::One(Scalar::Varchar));
                let value = if is_converted { &test.args[0] } else { a }.clone();
                let kind = value.kind;
                return Ok(Node::new(
                    Op::Case,
                    vec![test, Node::leaf(Op::Constant(Datum::NULL), kind), value],
                    kind,
                ));
            }
            _ => return self.declared(name, args),
        };
        let (args, kind) = self.unify(args)?;
        Ok(Node::new(op, args, kind))
    }

    fn declared(&mut self, name: &str, args: Vec<Node>) -> Result<Node> {
        let Some((signature, kinds)) =
            FUNCTIONS.get(name).and_then(|one| Some((one, fit(one, &args)?)))
        else {
            let kinds: Vec<_> = args.iter().map(|arg| arg.kind.to_string()).collect();
            let message = format!(
                "function {name}({}) does not exist for a statement about the catalog",
                kinds.join(", ")
            );
            return Ok(Node::new(
                Op::Fail(error(SqlState::UNDEFINED_FUNCTION, &message)),
                args,
                Kind::Opaque,
            ));
        };
        let first = kinds.first().copied().unwrap_or(Kind::Opaque);
        let kind = match signature.result {
            _ if name == "sum" && matches!(first, Kind::One(Scalar::Int2) | INT4) => Some(INT8),
            _ if name == "sum" && matches!(first, Kind::One(Scalar::Float4 | Scalar::Float8)) => {
                Some(first)
            }
            _ if name == "generate_series" && args.iter().any(|arg| arg.kind == INT8) => Some(INT8),
            "same" if first.is_text() => Kind::named("text"),
            "same" => Some(first),
            "item" => first.item(),
            "array" => Some(first.array()),
            result => Kind::named(result),
        };
        let args = args
            .into_iter()
            .zip(kinds)
            .map(|(arg, kind)| self.cast(arg, kind))
            .collect::<Result<_>>()?;
        let mut node = Node::new(Op::Call(signature.name), args, kind.unwrap_or(Kind::Opaque));
        node.uses |= if has_effect(name) { EFFECT } else { 0 };
        Ok(node)
    }
}

/// The types in which a function takes these arguments.
fn fit(signature: &Signature, args: &[Node]) -> Option<Vec<Kind>> {
    let parameters = &signature.parameters;
    if parameters.get(args.len()).is_some_and(|missing| !missing.ends_with(['?', '*'])) {
        return None;
    }
    let kinds = args.iter().enumerate().map(|(at, &Node { kind, .. })| {
        let parameter =
            parameters.get(at).or(parameters.last().filter(|last| last.ends_with('*')))?;
        match parameter.trim_end_matches(['?', '*']) {
            "any" => Some(kind.settled()),
            "array" => kind.item().map(|_| kind),
            "number" => kind.common(Kind::One(Scalar::Int2)),
            "regclass" if kind.is_text() => Kind::named("regclass"),
            name => Kind::named(name).filter(|to| kind.common(*to).is_some()),
        }
    });
    kinds.collect()
}
