//! Runs statements, and prints their results and warnings.

use super::csv_rows::CsvRows;
use super::json_line::JsonLine;
use super::layout::{Layout, Row};
use super::parquet_file::ParquetFile;
use super::table::TextTable;
use crate::args::{self, Global, Output};
use crate::command::at::ReadTime;
use crate::command::outages::Outages;
use crate::command::{client, live};
use crate::failure::Failure;
use crate::output;
use isotherm_client::{
    Client, ClientError, Executed, QueryStream, QuerySummary, Sql, SqlValue, Timestamp,
};

/// A result with less memory is printed only when it is whole, because a later row can make it fail.
const HELD_BYTES: usize = 4 << 20;

/// The connection and the flags, which all statements of a command share.
pub struct Runner<'a> {
    global: &'a Global,
    client: Client,
    parameters: Vec<SqlValue>,
    /// An age is resolved once, so that all statements see the same rows.
    read_time: ReadTime,
    no_index: bool,
    in_parts: bool,
    formulas: args::Formulas,
}

impl<'a> Runner<'a> {
    pub async fn new(global: &'a Global, args: &args::Sql) -> Result<Self, Failure> {
        // With `--hex` and `--base64` the text need not be UTF-8.
        let parse = |typed: &String| global.encoding().parse(typed).map(SqlValue::Binary);
        let parameters = args.parameters.iter().map(parse).collect::<Result<_, _>>()?;
        let client = client(global)?;
        let read_time = ReadTime::resolve(&client, args.at.clone()).await?;
        Ok(Self {
            global,
            client,
            parameters,
            read_time,
            no_index: args.no_index,
            in_parts: args.in_parts,
            formulas: args.formulas,
        })
    }

    /// Runs one statement. Dropping the future ends it on the nodes.
    pub async fn run(&self, text: &str) -> Result<(), Failure> {
        let mut stream = self.explained(self.client.query_stream(self.request(text)).await).await?;
        let held = self.explained(first_rows(&mut stream).await).await?;
        let mut layout = self.layout(stream.at(), stream.column_types());
        layout.begin(stream.columns(), &held)?;
        let mut next = Some(held);
        while let Some(rows) = next {
            layout.rows(&rows)?;
            // If the terminal is slower than the cluster, nothing else here waits and lets the prompt see Ctrl-C.
            tokio::task::yield_now().await;
            next = self.explained(stream.next_rows().await).await?;
        }
        let summary = stream.summary().expect("the rows end with a summary");
        layout.end(summary)?;
        warn(summary);
        Ok(())
    }

    /// Runs one statement that may write.
    pub async fn write(&self, text: &str) -> Result<(), Failure> {
        if !self.in_parts {
            return self.show(&self.client.execute_sql(self.request(text)).await?);
        }
        let mut shown = 0;
        let progress = move |rows: u64| {
            if std::mem::replace(&mut shown, rows) != rows {
                output::stderr_line(&format!("{rows} rows are committed so far"));
            }
        };
        self.show(&self.client.execute_sql_in_parts(self.request(text), progress).await?)
    }

    /// Runs statements as one transaction.
    pub async fn write_block(&self, statements: &[String]) -> Result<(), Failure> {
        if statements.is_empty() {
            return Ok(());
        }
        let requests = statements.iter().map(|text| self.request(text)).collect();
        self.client.execute_sql_block(requests).await?.iter().try_for_each(|own| self.show(own))
    }

    /// Prints the rows of a statement that may have written, and what it has done.
    fn show(&self, executed: &Executed) -> Result<(), Failure> {
        let Executed { command, count, columns, column_types, rows, .. } = executed;
        let is_json = self.global.output == Some(Output::Json);
        if is_json || !columns.is_empty() {
            let mut layout: Box<dyn Layout> = match is_json {
                true => Box::new(JsonLine::of_write(self.global.encoding(), command, *count)),
                false => self.layout(Timestamp::ZERO, column_types),
            };
            layout.begin(columns, rows)?;
            layout.rows(rows)?;
            layout.end(&QuerySummary::default())?;
        }
        let tag = match command.as_str() {
            _ if is_json => return Ok(()),
            "SELECT" => return Ok(()),
            "INSERT" => format!("INSERT 0 {count}"),
            "UPDATE" | "DELETE" => format!("{command} {count}"),
            _ => command.clone(),
        };
        if self.global.output == Some(Output::Csv) {
            output::stderr_line(&tag);
            return Ok(());
        }
        output::line(&tag)
    }

    /// Prints each new result of one statement.
    pub async fn watch(&self, text: &str) -> Result<(), Failure> {
        let mut results = self.client.watch_query(self.request(text));
        let mut outages = Outages::default();
        loop {
            let result = match results.next().await {
                Ok(result) => result,
                Err(error) if let Some(at) = error.unusable_rows_at() => {
                    let is_first = outages.note_result();
                    if self.global.output == Some(Output::Csv) {
                        output::stderr_line(&format!("error: {error}"));
                    } else {
                        live::show_error(self.global.plain(), at, &error.message, is_first)?;
                    }
                    continue;
                }
                Err(error) => {
                    outages.wait(error).await?;
                    continue;
                }
            };
            let is_first = outages.note_result();
            if !matches!(self.global.output, Some(Output::Json | Output::Csv)) {
                live::begin_table(result.at, is_first)?;
            }
            let mut layout = self.layout(result.at, &[]);
            layout.begin(&result.columns, &result.rows)?;
            layout.rows(&result.rows)?;
            layout.end(&result.summary)?;
            warn(&result.summary);
        }
    }

    fn layout(&self, at: Timestamp, types: &[String]) -> Box<dyn Layout> {
        let encoding = self.global.encoding();
        match self.global.output {
            Some(Output::Json) => Box::new(JsonLine::new(encoding, at)),
            Some(Output::Csv) => Box::new(CsvRows::new(encoding, self.formulas)),
            Some(Output::Parquet) => Box::new(ParquetFile::new(types)),
            _ => Box::new(TextTable::new(encoding)),
        }
    }

    fn request(&self, text: &str) -> Sql {
        let mut sql = self.parameters.iter().cloned().fold(Sql::new(text), Sql::bind);
        if let Some(at) = self.read_time.at() {
            sql = sql.at(at);
        }
        if self.no_index { sql.no_index() } else { sql }
    }

    async fn explained<T>(&self, result: Result<T, ClientError>) -> Result<T, Failure> {
        match result {
            Ok(value) => Ok(value),
            Err(error) => Err(self.read_time.failure(&self.client, error).await),
        }
    }
}

/// All rows, or those up to the page that reaches [`HELD_BYTES`].
async fn first_rows(stream: &mut QueryStream) -> Result<Vec<Row>, ClientError> {
    let size = |value: &SqlValue| size_of_val(value) + value.as_bytes().map_or(0, <[u8]>::len);
    let (mut held, mut bytes) = (Vec::new(), 0);
    while bytes < HELD_BYTES
        && let Some(rows) = stream.next_rows().await?
    {
        bytes += size_of_val(&rows[..]) + rows.iter().flatten().map(size).sum::<usize>();
        held.extend(rows);
    }
    Ok(held)
}

fn warn(summary: &QuerySummary) {
    for warning in &summary.warnings {
        output::stderr_line(&format!("warning: {}", warning.message));
    }
}
