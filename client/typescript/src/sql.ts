// SQL: parameters, results, and live queries.

import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { NotAppliedError } from './errors.js';
import { Decimal } from './json.js';
import { COLLECTED_BYTES_MAX, ResumingStream } from './stream.js';
import * as pb from './stubs/isotherm/v1/kv_pb.js';
import { buffer, kindOf, wellFormed } from './values.js';
import { warn } from './warnings.js';

export type Parameter = null | boolean | number | bigint | Decimal | string | Uint8Array | Date;
/** Dates and times are ISO 8601 text in UTC, because a `Date` would lose their microseconds. */
export type SqlValue = null | boolean | Decimal | string | Buffer;

export interface QueryWarning {
  /** A name such as `empty_table`. */
  code: string;
  message: string;
  /** The number of rows that it is about, or 0. */
  count: bigint;
}

/** The columns and the rows of a result. */
export class Rows {
  constructor(
    readonly columns: string[],
    readonly rows: SqlValue[][],
  ) {}

  /** The rows by the names of their columns, with each `Decimal` rounded to a `number`. */
  records(options: { floats: true }): Record<string, Exclude<SqlValue, Decimal> | number>[];
  /** The rows by the names of their columns. */
  records(): Record<string, SqlValue>[];
  records(options?: { floats: true }): Record<string, SqlValue | number>[] {
    if (new Set(this.columns).size < this.columns.length) {
      throw new RangeError(`several of the columns ${this.columns.join(', ')} have one name: rename them with AS`);
    }
    const cell = (value: SqlValue = null) => (options?.floats && value instanceof Decimal ? Number(String(value)) : value);
    return this.rows.map((row) => Object.fromEntries(this.columns.map((name, at) => [name, cell(row[at])])));
  }
}

/** The rows at the timestamp `at`. */
export class QueryResult extends Rows {
  /** Set while the rows make a live query fail. Its columns, rows and warnings then throw this. */
  declare readonly error?: NotAppliedError;

  constructor(
    columns: string[],
    rows: SqlValue[][],
    readonly warnings: QueryWarning[],
    readonly at: bigint,
  ) {
    super(columns, rows);
  }
}

/** It throws in place of its rows, so that a program cannot take it for an empty result. */
function failure(error: NotAppliedError, at: bigint): QueryResult {
  const missing = {
    enumerable: false,
    get(): never {
      throw error;
    },
  };
  const properties = { error: { value: error, enumerable: true }, columns: missing, rows: missing, warnings: missing };
  return Object.defineProperties(new QueryResult([], [], [], at), properties);
}

export function request(sql: string, parameters: readonly Parameter[], at?: bigint): pb.QueryRequest {
  if (typeof sql !== 'string') throw new TypeError(`the statement must be a string, not ${kindOf(sql)}`);
  const given: unknown = parameters;
  if (!Array.isArray(given)) throw new TypeError('give the parameters as an array, before the options');
  const converted = parameters.map((value, n) => ({ kind: parameter(`the parameter $${n + 1}`, value) }));
  return create(pb.QueryRequestSchema, { sql: wellFormed(sql, 'the statement'), parameters: converted, at });
}

/** The complete results of a stream. After a break, a query that is not live is repeated at its timestamp. */
export async function* results(
  attempts: Attempts,
  query: pb.QueryRequest,
  { isLive }: { isLive: boolean },
): AsyncGenerator<QueryResult, void> {
  const method = isLive ? pb.Kv.method.watchQuery : pb.Kv.method.query;
  const stream = new ResumingStream(attempts, method, () => query, attempts.session.attemptTimeoutMs);
  let header = create(pb.QueryHeaderSchema);
  let rows: SqlValue[][] = [];
  let size = 0;
  let reported: string[] = [];
  try {
    for (;;) {
      const [{ part }, bytes] = await stream.next();
      if (part.case === 'header') {
        [header, rows, size] = [part.value, [], 0];
        if (!isLive) query.at = header.at;
      } else if (part.case === 'rows') {
        for (const row of part.value.rows) rows.push(row.values.map(valueOf));
        size += bytes;
        if (size > COLLECTED_BYTES_MAX) {
          throw new NotAppliedError('the result has more than 256 MiB: select fewer rows, or scan', 'TOO_LARGE');
        }
      } else if (part.case === 'failure') {
        stream.madeProgress();
        yield failure(new NotAppliedError(part.value.message, 'INVALID'), part.value.at);
      } else if (part.case === 'summary') {
        stream.madeProgress();
        const warnings = part.value.warnings.map(({ code, message, count }) => ({ code, message, count }));
        const fresh = warnings.filter(({ code }) => !reported.includes(code));
        for (const { code, message } of fresh) warn('IsothermSqlWarning', code, message);
        // A live query would repeat them with each result.
        reported = warnings.map(({ code }) => code);
        yield new QueryResult(header.columns, rows, warnings, header.at);
      }
    }
  } finally {
    stream.cancel();
  }
}

export function parameter(name: string, value: Parameter): MessageInitShape<typeof pb.SqlValueSchema>['kind'] {
  if (value === null) return undefined;
  if (typeof value === 'boolean') return { case: 'boolean', value };
  if (typeof value === 'string') return { case: 'text', value: wellFormed(value, name) };
  if (Number.isInteger(value) && !Number.isSafeInteger(value)) {
    throw new RangeError(`${name} may have been rounded, because it is beyond 2^53: give a bigint or a Decimal`);
  }
  if (typeof value === 'number' || typeof value === 'bigint' || value instanceof Decimal) {
    return { case: 'number', value: value.toString() };
  }
  if (value instanceof Uint8Array) return { case: 'binary', value: Buffer.from(value) };
  if (value instanceof Date) return { case: 'timestamp', value: value.toISOString() };
  throw new TypeError(`${name} is ${kindOf(value)}: give null, a boolean, a number, text, bytes or a Date`);
}

export function valueOf({ kind }: pb.SqlValue): SqlValue {
  if (kind.case === 'number') return new Decimal(kind.value);
  return kind.case === 'binary' ? buffer(kind.value) : (kind.value ?? null);
}
