// Watches, which resume after their last resolved timestamp.

import { create } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { NotAppliedError } from './errors.js';
import { Failure } from './failure.js';
import { Hold, UNPROTECTED_MAX_MS } from './hold.js';
import type { WatchOptions } from './options.js';
import { Entry } from './reads.js';
import { pages } from './scan.js';
import { COLLECTED_BYTES_MAX, ResumingStream } from './stream.js';
import * as pb from './stubs/isotherm/v1/kv_pb.js';
import * as values from './values.js';

// Without changes, a node sends a message about this often.
const QUIET_MS = 10_000;

/** What happened to a key at `ts`. */
export class Change {
  readonly kind: 'put' | 'delete' | 'expire';
  readonly keyBytes: Buffer;
  readonly ts: bigint;
  /** The new row of a put. */
  readonly entry: Entry | undefined;
  /** The row before, if there was one and the watch has asked for it. */
  readonly previous: Entry | undefined;

  constructor({ kind, key, ts, row, previous }: Pick<pb.Change, 'kind' | 'key' | 'ts' | 'row' | 'previous'>) {
    this.kind = kind === pb.ChangeKind.PUT ? 'put' : kind === pb.ChangeKind.EXPIRE ? 'expire' : 'delete';
    this.keyBytes = values.buffer(key);
    this.ts = ts;
    this.entry = row && new Entry(key, row);
    this.previous = previous && new Entry(key, previous);
  }

  get key(): string {
    return values.keyText(this.keyBytes);
  }
}

/** All changes up to `resolved` that were not returned yet. */
export interface Changes {
  changes: Change[];
  /** It is `undefined` while more rows of a snapshot follow. */
  resolved: bigint | undefined;
  isSnapshot: boolean;
}

export function request(prefix: values.Key, options: WatchOptions): pb.WatchRequest {
  const after = values.optionalTimestamp(options.after, 'after');
  const until = values.optionalTimestamp(options.until, 'until');
  if (options.snapshot && after !== undefined) {
    throw new RangeError('a watch begins with a snapshot or after a timestamp: give only one');
  }
  if (until !== undefined && after === undefined) {
    throw new RangeError('a watch until a timestamp must begin at an earlier one: give `after` too');
  }
  const { previous: withPrevious, coalesce, keysOnly } = options;
  return create(pb.WatchRequestSchema, { ...values.span(prefix), after, until, withPrevious, coalesce, keysOnly });
}

/** Keeps the history from the snapshot on, until the program has caught up. */
export async function* snapshotAndChanges(attempts: Attempts, rest: pb.WatchRequest): AsyncGenerator<Changes, void> {
  const now = async () => (await attempts.session.attempts(attempts).read(pb.Kv.method.timestamp, {})).ts;
  const hold = new Hold(attempts);
  try {
    // The snapshot of the API tells its timestamp only at its end, so it could not be resumed.
    const { startKey, endKey, keysOnly } = rest;
    for await (const page of pages(attempts, create(pb.ScanRequestSchema, { startKey, endKey, keysOnly }))) {
      hold.keep(page.at);
      rest.after = page.at;
      const puts = page.rows.map((row) => new Change({ kind: pb.ChangeKind.PUT, key: row.key, ts: row.ts, row }));
      if (!page.resumeKey) yield { changes: puts, resolved: page.at, isSnapshot: true };
      else if (puts.length > 0) yield { changes: puts, resolved: undefined, isSnapshot: true };
    }
    let [goal, busyMs] = [await now(), 0];
    for await (const item of changes(attempts, rest)) {
      const givenAt = performance.now();
      yield item;
      busyMs += performance.now() - givenAt;
      if (hold.isActive && (rest.after ?? 0n) >= goal) {
        // While the program worked its way to the goal, it fell behind again by that time.
        if (busyMs < UNPROTECTED_MAX_MS) hold.release();
        else [goal, busyMs] = [await now(), 0];
      }
    }
  } finally {
    hold.release();
  }
}

export async function* changes(attempts: Attempts, rest: pb.WatchRequest): AsyncGenerator<Changes, void> {
  let collected: Change[] = [];
  let size = 0;
  const begin = () => {
    [collected, size] = [[], 0];
    return rest;
  };
  const stream = new ResumingStream(attempts, pb.Kv.method.watch, begin, QUIET_MS + attempts.session.attemptTimeoutMs);
  try {
    while (rest.until === undefined || rest.after !== rest.until) {
      const [message, bytes] = await stream.next();
      if (message.stalled) {
        await stream.retry(new Failure('NO_QUORUM', `the watch cannot go on: ${message.stalled}`));
        continue;
      }
      for (const change of message.changes) collected.push(new Change(change));
      size += bytes;
      if (size > COLLECTED_BYTES_MAX) {
        const advice = 'watch a longer prefix or only keys, or begin again with a snapshot';
        throw new NotAppliedError(`more than 256 MiB of changes belong together: ${advice}`, 'TOO_LARGE');
      }
      if (message.resolved !== undefined) {
        stream.madeProgress();
        rest.after = message.resolved;
        yield { changes: collected, resolved: message.resolved, isSnapshot: false };
        begin();
      }
    }
  } finally {
    stream.cancel();
  }
}
