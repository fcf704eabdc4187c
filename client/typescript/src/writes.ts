// Single writes, batches and transactions in one request, and their results.

import { isMessage } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { deliver, type Identity } from './delivery.js';
import { FORGOTTEN, GuardFailedError, IncompleteBatchError, IsothermError, NotAppliedError } from './errors.js';
import { caught, ofOutcome, ofWrite } from './failure.js';
import type { Operation } from './op.js';
import * as pb from './stubs/isotherm/v1/kv_pb.js';
import { buffer } from './values.js';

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
  const response = await write(attempts, (identity) =>
    attempts.send(pb.Kv.method.transact, { operations, skipResults, ...identity }),
  );
  const outcome = outcomeOf(operations, response);
  if (outcome instanceof GuardFailedError) throw outcome;
  return outcome;
}

type Request = Pick<pb.TransactRequest, 'operations' | 'skipResults'>;

export async function transactMany(
  attempts: Attempts,
  given: readonly (readonly Operation[])[],
  skipResults: boolean,
): Promise<(Committed<Operation[]> | IsothermError)[]> {
  const listed: unknown = given;
  if (!Array.isArray(listed) || !listed.every(Array.isArray)) {
    throw new TypeError('give an array of operations for each transaction, or use transact for a single one');
  }
  const all = given.map((operations): Request => ({ operations: messages(operations), skipResults }));
  if (all.length === 0) return [];
  const send = async (transactions: Request[]) => {
    try {
      return (await attempts.send(pb.Kv.method.transactMany, { transactions })).outcomes.map(ofOutcome);
    } catch (error) {
      const failure = caught(error);
      if (failure.reason === 'TOO_LARGE' && !attempts.isRetry) throw failure.error();
      throw failure;
    }
  };
  const askedAt = Date.now();
  const delivered = await deliver(attempts, all, send, (request, identity) => Object.assign(request, identity));
  const newest = delivered.reduce((ts, one) => (one instanceof IsothermError || one.ts < ts ? ts : one.ts), 0n);
  if (newest) attempts.session.noteTimestamp(newest, askedAt);
  return delivered.map((one, at) => (one instanceof IsothermError ? one : outcomeOf(all[at]?.operations ?? [], one)));
}

function outcomeOf(
  operations: pb.TransactOperation[],
  { committed, ts, results, failedGuard }: pb.TransactResponse,
): Committed<Operation[]> | GuardFailedError {
  if (committed) return { ts, results: operations.map((_, at) => result(results[at]?.kind)) };
  const { key = new Uint8Array(), position = 0, reason = pb.GuardReason.UNSPECIFIED, seen } = failedGuard ?? {};
  const why = GUARDS.get(reason);
  // A large response leaves the key out.
  const message = `the guard on ${buffer(key).toString() || `operation ${position}`} has failed, so nothing was written`;
  const error = why
    ? new GuardFailedError(`${message}: ${why}`, pb.GuardReason[reason], position)
    : new GuardFailedError(message, 'UNSPECIFIED', position);
  if (seen?.case) error.seen = seen.case === 'value' ? buffer(seen.value) : undefined;
  return error;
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
