// Single writes, batches and transactions in one request, and their results.

import { isMessage } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { deliver, type Identity } from './delivery.js';
import { GuardFailedError, IncompleteBatchError, IsothermError, NotAppliedError } from './errors.js';
import { ofWrite } from './failure.js';
import type { Operation } from './op.js';
import * as pb from './stubs/isotherm/v1/kv_pb.js';
import { buffer } from './values.js';

/** The result of an operation that was executed, if the cluster cannot return the real one. */
export const FORGOTTEN = Symbol('FORGOTTEN');

type ResultOf<O> = O extends Operation<infer T> ? T : never;

/** The timestamp of a transaction, and the result of each operation. */
export interface Committed<O extends readonly Operation[]> {
  ts: bigint;
  results: { -readonly [At in keyof O]: ResultOf<O[At]> | typeof FORGOTTEN };
}

export type BatchResults<O extends readonly Operation[]> = {
  -readonly [At in keyof O]: Exclude<ResultOf<O[At]>, NotAppliedError>;
};

const GUARDS = new Map([
  [pb.GuardReason.EXISTS, 'the key exists'],
  [pb.GuardReason.ABSENT, 'the key does not exist'],
  [pb.GuardReason.CHANGED, 'the key has changed'],
  [pb.GuardReason.NOT_A_NUMBER, 'the value is not an integer'],
  [pb.GuardReason.OVERFLOW, 'the sum does not fit into 64 bits'],
  [pb.GuardReason.BELOW_MIN, 'the sum would be below the minimum'],
  [pb.GuardReason.ABOVE_MAX, 'the sum would be above the maximum'],
]);

export async function write<R extends { ts: bigint }>(
  attempts: Attempts,
  send: (identity: Identity) => Promise<R>,
): Promise<R> {
  const askedAt = Date.now();
  const [outcome] = await deliver(attempts, [undefined], async (_, identity) => [await send(identity)]);
  if (outcome instanceof IsothermError) throw outcome;
  const response = outcome as R;
  // So a busy client never has to ask for a timestamp. A failed guard has none.
  if (response.ts) attempts.session.noteTimestamp(response.ts, askedAt);
  return response;
}

export async function batch(attempts: Attempts, operations: readonly Operation[]): Promise<unknown[]> {
  const all = messages(operations).map(batchWrite);
  if (all.length === 0) return [];
  const delivered = await deliver(attempts, all, async (writes, identity) => {
    const { outcomes } = await attempts.send(pb.Kv.method.batch, { writes, ...identity });
    // A failed condition was evaluated, so it is a result, and another attempt must not change it.
    return outcomes.map(({ kind }) =>
      kind.case === 'failure' && kind.value.reason !== pb.Reason.CONDITION ? ofWrite(kind.value) : { kind },
    );
  });
  const outcomes = delivered.map((one) => (one instanceof IsothermError ? one : result(one.kind)));
  const errors = outcomes.filter((one) => one instanceof IsothermError);
  const [first] = errors;
  if (!first) return outcomes;
  if (outcomes.every((one) => one instanceof NotAppliedError)) throw first;
  const message = `${errors.length} of ${all.length} writes have failed, and \`outcomes\` says which: ${first.message}`;
  throw new IncompleteBatchError(message, first.reason, outcomes);
}

export async function transact(
  attempts: Attempts,
  given: readonly Operation[],
  skipResults: boolean,
): Promise<Committed<Operation[]>> {
  const operations = messages(given);
  const { committed, ts, results, failedGuard } = await write(attempts, (identity) =>
    attempts.send(pb.Kv.method.transact, { operations, skipResults, ...identity }),
  );
  if (committed) return { ts, results: operations.map((_, at) => result(results[at]?.kind)) };
  const { key = new Uint8Array(), position = 0, reason = pb.GuardReason.UNSPECIFIED } = failedGuard ?? {};
  const why = GUARDS.get(reason);
  const message = `the guard on ${buffer(key).toString()} has failed, so nothing was written`;
  throw why
    ? new GuardFailedError(`${message}: ${why}`, pb.GuardReason[reason], position)
    : new GuardFailedError(message, 'UNSPECIFIED', position);
}

function messages(operations: readonly Operation[]): pb.TransactOperation[] {
  const listed = (Array.isArray(operations) ? operations : [undefined]) as (Operation | undefined)[];
  return listed.map((operation) => {
    if (isMessage(operation?.message, pb.TransactOperationSchema)) return operation.message;
    throw new TypeError('give an array of operations from `op`, such as [op.put(key, value)]');
  });
}

function batchWrite({ kind }: pb.TransactOperation) {
  if (kind.case === 'put' || kind.case === 'remove' || kind.case === 'compareAndSet' || kind.case === 'increment') {
    return { kind };
  }
  const advice = `use transact for ${String(kind.case)}`;
  throw new RangeError(`a batch takes only put, delete, compareAndSet and increment: ${advice}`);
}

function result(kind: pb.TransactResult['kind'] | undefined): unknown {
  switch (kind?.case) {
    case 'put':
    case 'checked':
      return undefined;
    case 'remove':
    case 'expiry':
      return kind.value.existed;
    case 'compareAndSet':
      return kind.value.applied;
    case 'increment':
      return kind.value.value;
    case 'get':
      return kind.value.found ? buffer(kind.value.value) : undefined;
    case 'failure':
      return ofWrite(kind.value).error();
    default:
      return FORGOTTEN;
  }
}
