// SQL statements that write. They have no request id, so they are sent again only if nothing was applied.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { caught, Failure } from './failure.js';
import { type Parameter, Rows, type SqlValue, valueOf } from './sql.js';
import { COLLECTED_BYTES_MAX } from './stream.js';
import * as pb from './stubs/isotherm/v1/kv_pb.js';

/** A text, or a text and the values of its `$1`, `$2` and so on. */
export type Statement = string | readonly [sql: string, ...parameters: Parameter[]];

/** What a statement has done. A query and a statement with `RETURNING` have columns and rows. */
export class Executed extends Rows {
  constructor(
    /** A name such as `INSERT`. */
    readonly command: string,
    /** The number of rows that it has written or selected. */
    readonly count: number,
    columns: string[],
    rows: SqlValue[][],
  ) {
    super(columns, rows);
  }
}

const METHOD = pb.Kv.method.execute;
type Request = MessageInitShape<typeof pb.ExecuteRequestSchema>;

export async function execute(attempts: Attempts, queries: pb.QueryRequest[], inParts: boolean): Promise<Executed[]> {
  if (queries.length === 0) return [];
  const request = { statements: queries.map(({ sql, parameters }) => ({ sql, parameters })), inParts };
  for (;;) {
    let isSent = false;
    try {
      await attempts.probe(METHOD);
      isSent = true;
      return await send(attempts, request);
    } catch (error) {
      const failure = caught(error);
      if (isSent && failure.mayBeApplied) {
        attempts.leave();
        throw failure.error(true);
      }
      await attempts.retryRead(failure);
    }
  }
}

/** One attempt. Throws a `Failure`. */
async function send(attempts: Attempts, request: Request): Promise<Executed[]> {
  const { transport, attemptTimeoutMs } = attempts.session;
  const results: Executed[] = [];
  let [columns, rows, size]: [string[], SqlValue[][], number] = [[], [], 0];
  attempts.followName();
  // A node that knows the deadline ends before it, and can say that it has applied nothing.
  const stream = transport.open(attempts, METHOD, request, request.inParts ? Infinity : attempts.leftMs());
  try {
    for (;;) {
      const [{ part }, bytes] = await stream.receive(Math.min(attemptTimeoutMs, attempts.leftMs()));
      size += bytes;
      if (size > COLLECTED_BYTES_MAX) throw new Failure('TOO_LARGE', 'its result has more than 256 MiB', true);
      if (part.case === 'header') {
        columns = part.value.columns;
      } else if (part.case === 'rows') {
        for (const row of part.value.rows) rows.push(row.values.map(valueOf));
      } else if (part.case === 'done') {
        results.push(new Executed(part.value.command, Number(part.value.count), columns, rows));
        [columns, rows] = [[], []];
      } else if (part.case === 'progress') {
        attempts.restart();
      } else if (part.case === 'committed') {
        attempts.noteAnswer(METHOD);
        attempts.noteSuccess();
        return results;
      }
    }
  } catch (error) {
    // An abort between two messages is reported as if nothing had been sent.
    const failure = transport.stopped(attempts.signal, true) ?? caught(error);
    attempts.noteFailure(METHOD, failure);
    throw failure;
  } finally {
    stream.cancel();
  }
}
