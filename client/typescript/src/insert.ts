// Batches of rows for a declared table.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { deliver } from './delivery.js';
import { IsothermError, NotAppliedError } from './errors.js';
import { Failure, ofWrite } from './failure.js';
import { Decimal, toJson } from './json.js';
import { parameter, type Parameter } from './sql.js';
import * as pb from './stubs/isotherm/v1/kv_pb.js';
import { kindOf } from './values.js';

/**
 * What has become of one row. A `duplicate` can also be a row that an earlier attempt of the call has stored. An
 * `unknown` or `failed` row can be sent again, and only an `unknown` one may be stored already.
 */
export type RowOutcome =
  | { status: 'stored' | 'duplicate' }
  | { status: 'over_limit'; message: string; counter: string; remaining: Decimal | undefined }
  | { status: 'invalid'; message: string; sqlstate: string }
  | { status: 'unknown' | 'failed'; message: string; error: IsothermError };

type RowMessage = MessageInitShape<typeof pb.InsertRowSchema>;

export async function insert(attempts: Attempts, table: string, given: readonly object[]): Promise<RowOutcome[]> {
  if (typeof table !== 'string') throw new TypeError(`the name of the table must be a string, not ${kindOf(table)}`);
  const listed: unknown = given;
  if (!Array.isArray(listed) || !listed.every(isRecord)) {
    throw new TypeError('give an array of rows, each an object with the names of its columns');
  }
  if (given.length === 0) return [];
  const fields = given.map((row) => new Map(Object.entries(row).filter(([, value]) => value !== undefined)));
  const columns = [...new Set(fields.flatMap((row) => [...row.keys()]))];
  const send = async (rows: RowMessage[]) =>
    (await attempts.send(pb.Kv.method.insert, { table, columns, rows })).outcomes.map(outcomeOf);
  // The primary key of a row does what a request id does for other writes.
  const messages = fields.map((row, at) => rowOf(row, at, columns));
  const outcomes = await deliver(attempts, messages, send, () => undefined);
  const [first] = outcomes;
  if (first instanceof NotAppliedError && outcomes.every((one) => one instanceof NotAppliedError)) throw first;
  return outcomes.map((one) =>
    one instanceof IsothermError
      ? { status: one instanceof NotAppliedError ? 'failed' : 'unknown', message: one.message, error: one }
      : one,
  );
}

function isRecord(row: unknown): boolean {
  return typeof row === 'object' && row !== null && !(Symbol.iterator in row);
}

function rowOf(row: Map<string, unknown>, at: number, columns: string[]): RowMessage {
  const values = columns.map((name) => {
    const value = row.get(name) ?? null;
    const isScalar = typeof value !== 'object' || !value || [Date, Decimal, Uint8Array].some((kind) => value instanceof kind);
    return { kind: parameter(`${name} of row ${at}`, (isScalar ? value : toJson(value)) as Parameter) };
  });
  return { values, defaults: columns.flatMap((name, index) => (row.has(name) ? [] : [index])) };
}

function outcomeOf({ kind }: pb.InsertOutcome): RowOutcome | Failure {
  switch (kind.case) {
    case 'stored':
    case 'duplicate':
      return { status: kind.case };
    case 'overLimit': {
      const { message, counter, remaining } = kind.value;
      return { status: 'over_limit', message, counter, remaining: remaining ? new Decimal(remaining) : undefined };
    }
    case 'invalid':
      return { status: 'invalid', message: kind.value.message, sqlstate: kind.value.sqlstate };
    case 'failure':
      return ofWrite(kind.value);
    default:
      return new Failure('UNSPECIFIED', 'an outcome of an unknown kind', true);
  }
}
