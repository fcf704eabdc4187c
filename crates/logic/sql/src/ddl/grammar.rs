//! From text to a [`Statement`].

use super::reader::Reader;
use super::syntax::{Action, Constraint, Names, NewColumn, NewCounter, NewTable, Rule, Statement};
use crate::depth::{PARSER_DEPTH_MAX, TOO_DEEP};
use crate::dialect::BoundedDialect;
use crate::error::{Result, excerpt, refuse_as, refuse_feature};
use crate::parse::{check_length, check_tokens, tokens};
use indexmap::IndexSet;
use isotherm_pgtypes::SqlState;
use isotherm_schema::{Limit, Measure};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

/// Needs the [large stack](crate::depth::on_own_stack).
pub(super) fn statement(text: &str) -> Result<Statement> {
    check_length(text)?;
    let dialect = BoundedDialect { is_postgres: true, ..BoundedDialect::default() };
    let tokens = tokens(&dialect, text)?;
    if check_tokens(&tokens, None)? > 0 {
        let why = "a declaration takes no parameters: write the values into it";
        return refuse_as(SqlState::UNDEFINED_PARAMETER, why);
    }
    let parser = Parser::new(&dialect).with_recursion_limit(PARSER_DEPTH_MAX);
    let mut reader = Reader { text, parser: parser.with_tokens_with_locations(tokens) };
    let statement = reader.statement().and_then(|statement| reader.end().map(|()| statement));
    if dialect.attempts.are_exhausted() || (statement.is_err() && dialect.attempts.were_too_deep())
    {
        return refuse_as(SqlState::STATEMENT_TOO_COMPLEX, TOO_DEEP);
    }
    statement
}

impl Reader<'_> {
    fn statement(&mut self) -> Result<Statement> {
        if self.take("create table") {
            self.new_table().map(Statement::CreateTable)
        } else if self.take("alter table") {
            let if_exists = self.take("if exists");
            self.take("only");
            let name = self.relation()?;
            let actions =
                if self.take("rename") { vec![self.rename()?] } else { self.list(Self::action)? };
            Ok(Statement::AlterTable { name, if_exists, actions })
        } else if self.take("drop table") {
            let if_exists = self.take("if exists");
            self.names(if_exists).map(Statement::DropTables)
        } else if self.take("truncate") {
            self.take("table");
            self.take("only");
            self.names(false).map(Statement::Truncate)
        } else if self.take("create counter") {
            self.new_counter().map(|counter| Statement::CreateCounter(counter.into()))
        } else if self.take("alter counter") {
            let (name, measures) = (self.relation()?, self.measures()?);
            match measures.is_empty() {
                true => self.unexpected("COUNT or SUM, and its bounds"),
                false => Ok(Statement::AlterCounter { name, measures }),
            }
        } else if self.take("drop counter") {
            let if_exists = self.take("if exists");
            self.names(if_exists).map(Statement::DropCounters)
        } else if self.take("create") || self.take("alter") || self.take("drop") {
            self.unexpected("TABLE or COUNTER")
        } else {
            self.unexpected("CREATE, ALTER, DROP or TRUNCATE")
        }
    }

    fn names(&mut self, if_exists: bool) -> Result<Names> {
        let all: IndexSet<String> = self.list(Self::relation)?.into_iter().collect();
        // No table has a sequence, so both mean the same.
        let _ = self.take("restart identity") || self.take("continue identity");
        Ok(Names { all: all.into_iter().collect(), if_exists, cascades: self.cascades() })
    }

    fn cascades(&mut self) -> bool {
        !self.take("restrict") && self.take("cascade")
    }

    fn new_table(&mut self) -> Result<NewTable> {
        let (if_not_exists, name) = (self.take("if not exists"), self.relation()?);
        let (mut columns, mut constraints) = (Vec::new(), Vec::new());
        self.expect_token(Token::LParen)?;
        if !self.take_token(Token::RParen) {
            self.list(|reader| {
                match reader.constraint()? {
                    Some(constraint) => constraints.push(constraint),
                    None => columns.push(reader.column(&mut constraints)?),
                }
                Ok(())
            })?;
            self.expect_token(Token::RParen)?;
        }
        let key = self.take("with").then(|| self.in_parentheses(Self::key_option)).transpose()?;
        Ok(NewTable { name, if_not_exists, columns, constraints, key })
    }

    fn key_option(&mut self) -> Result<String> {
        if self.take("key") {
            self.expect_token(Token::Eq)?;
            let pattern = self.string()?;
            if !self.take_token(Token::Comma) {
                return Ok(pattern);
            }
        }
        refuse_feature("a table has only one option, as in WITH (key = 'usage/{customer}/{id}')")
    }

    fn constraint_name(&mut self) -> Result<Option<String>> {
        self.take("constraint").then(|| self.name()).transpose()
    }

    fn check(&mut self) -> Result<Rule> {
        self.in_parentheses(Self::expression).map(|condition| Rule::Check(condition.into()))
    }

    /// A constraint of the table, if one comes next.
    fn constraint(&mut self) -> Result<Option<Constraint>> {
        let name = self.constraint_name()?;
        let rule = if self.take("primary key") {
            Rule::PrimaryKey(self.in_parentheses(|reader| reader.list(Self::name))?)
        } else if self.take("check") {
            self.check()?
        } else if name.is_some()
            || ["unique", "foreign", "like", "exclude using"].iter().any(|own| self.peek(own))
        {
            return self.unexpected("PRIMARY KEY or CHECK");
        } else {
            return Ok(None);
        };
        Ok(Some(Constraint { name, rule }))
    }

    /// A column. Its `PRIMARY KEY` and `CHECK` are added to the `constraints`.
    fn column(&mut self, constraints: &mut Vec<Constraint>) -> Result<NewColumn> {
        let (name, kind) = (self.name()?, self.column_type()?);
        let (mut not_null, mut default) = (None, None);
        loop {
            let own = self.constraint_name()?;
            let is_repeated = if self.take("not null") {
                not_null.replace(true) == Some(false)
            } else if self.take("null") {
                not_null.replace(false) == Some(true)
            } else if self.take("default") {
                default.replace(self.default_expression()?).is_some()
            } else if self.take("primary key") {
                constraints
                    .push(Constraint { name: own, rule: Rule::PrimaryKey(vec![name.clone()]) });
                false
            } else if self.take("check") {
                constraints.push(Constraint { name: own, rule: self.check()? });
                false
            } else if own.is_some() {
                return self.unexpected("NOT NULL, DEFAULT, PRIMARY KEY or CHECK");
            } else {
                return Ok(NewColumn { name, kind, not_null: not_null == Some(true), default });
            };
            if is_repeated {
                let why = format!(
                    "column \"{}\" has two defaults, or both NULL and NOT NULL: leave one out",
                    excerpt(name)
                );
                return refuse_as(SqlState::SYNTAX_ERROR, why);
            }
        }
    }

    fn rename(&mut self) -> Result<Action> {
        if self.take("to") {
            return self.name().map(Action::RenameTable);
        }
        let is_constraint = !self.take("column") && self.take("constraint");
        let old = self.name()?;
        self.expect("to")?;
        let new = self.name()?;
        Ok(match is_constraint {
            true => Action::RenameConstraint { old, new },
            false => Action::RenameColumn { old, new },
        })
    }

    fn action(&mut self) -> Result<Action> {
        if self.take("add") {
            if let Some(constraint) = self.constraint()? {
                return Ok(Action::AddConstraint(constraint));
            }
            self.take("column");
            let (if_not_exists, mut constraints) = (self.take("if not exists"), Vec::new());
            let column = self.column(&mut constraints)?;
            Ok(Action::AddColumn { column, constraints, if_not_exists })
        } else if self.take("drop") {
            let is_constraint = !self.take("column") && self.take("constraint");
            let (if_exists, name) = (self.take("if exists"), self.name()?);
            // Only a counter can depend on a column, and then the statement is refused.
            self.cascades();
            Ok(match is_constraint {
                true => Action::DropConstraint { name, if_exists },
                false => Action::DropColumn { name, if_exists },
            })
        } else if self.take("alter") {
            self.take("column");
            let column = self.name()?;
            self.column_change(column)
        } else {
            self.unexpected("ADD, DROP, ALTER or RENAME")
        }
    }

    fn column_change(&mut self, column: String) -> Result<Action> {
        Ok(if self.take("set default") {
            Action::SetDefault { column, default: Some(self.expression()?.into()) }
        } else if self.take("drop default") {
            Action::SetDefault { column, default: None }
        } else if self.take("set not null") {
            Action::SetNotNull { column, not_null: true }
        } else if self.take("drop not null") {
            Action::SetNotNull { column, not_null: false }
        } else if self.take("type") || self.take("set data type") {
            Action::SetType { column, kind: self.column_type()? }
        } else {
            let _ = self.take("add") || self.take("drop");
            return self.unexpected("TYPE, or SET or DROP and then DEFAULT or NOT NULL");
        })
    }

    fn new_counter(&mut self) -> Result<NewCounter> {
        let (if_not_exists, name) = (self.take("if not exists"), self.relation()?);
        self.expect("on")?;
        let (table, mut group_by) = (self.relation()?, Vec::new());
        self.expect_token(Token::LParen)?;
        if !self.take_token(Token::RParen) {
            group_by = self.list(Self::name)?;
            self.expect_token(Token::RParen)?;
        }
        let measures = self.measures()?;
        let filter = self.take("where").then(|| self.expression()).transpose()?;
        Ok(NewCounter { name, if_not_exists, table, group_by, measures, filter })
    }

    fn measures(&mut self) -> Result<Vec<Measure>> {
        let mut all = Vec::new();
        loop {
            let has_comma = !all.is_empty() && self.take_token(Token::Comma);
            let mut measure = Measure::default();
            if self.take("sum") {
                measure.sum = Some(self.in_parentheses(Self::name)?);
            } else if !self.take("count") {
                return if has_comma { self.unexpected("COUNT or SUM") } else { Ok(all) };
            } else if self.take_token(Token::LParen) {
                self.expect_token(Token::Mul)?;
                self.expect_token(Token::RParen)?;
            }
            loop {
                if measure.min.is_none() && self.take("min") {
                    measure.min = Some(self.limit()?);
                } else if measure.max.is_none() && self.take("max") {
                    measure.max = Some(self.limit()?);
                } else {
                    break;
                }
            }
            all.push(measure);
        }
    }

    fn limit(&mut self) -> Result<Limit> {
        if let Some(number) = self.number()? {
            return Ok(Limit::Constant(number));
        }
        let table = self.name()?;
        if !self.take_token(Token::Period) {
            return self.unexpected("a point, because a bound is a number or TABLE.COLUMN");
        }
        Ok(Limit::Column { table, column: self.name()? })
    }
}
