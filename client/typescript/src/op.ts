// The operations of `transact` and `batch`. In a transaction, `add`, `increment`, `compareAndSet` and the checks are guards:
// if one fails, nothing is written.

import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { NotAppliedError } from './errors.js';
import { checkOptions } from './known-options.js';
import type { Bounds, Expiry } from './options.js';
import { type TransactOperation, TransactOperationSchema } from './stubs/isotherm/v1/kv_pb.js';
import * as values from './values.js';
import type { Integer, Key, Value } from './values.js';

/** An operation whose result is a `T`. Its fields are not for programs. */
export interface Operation<T = unknown> {
  readonly message: TransactOperation;
  /** Exists only as a type. */
  readonly result?: [T];
}

/** An operation that can also be in a batch. */
export interface Write<T = unknown> extends Operation<T> {
  readonly isWrite: true;
}

type Kind = MessageInitShape<typeof TransactOperationSchema>['kind'];

function operation<T>(kind: Kind): Operation<T> {
  return { message: create(TransactOperationSchema, { kind }) };
}

function write<T>(kind: Kind): Write<T> {
  return { ...operation(kind), isWrite: true };
}

/** Sets a key, which expires only with `ttlMs`. */
export function put(key: Key, value: Value, options: Expiry = {}): Write<undefined> {
  checkOptions('op.put', options);
  const ttlMs = values.optionalTtlMs(options.ttlMs);
  return write({ case: 'put', value: { key: values.keyBytes(key), value: values.valueBytes(value), ttlMs } });
}

/** Removes a key. The result is whether it existed. */
function remove(key: Key): Write<boolean> {
  return write({ case: 'remove', value: { key: values.keyBytes(key) } });
}
export { remove as delete };

/** Sets a key if it has the bytes of `expected`. `undefined` stands for an absent key. The result is whether it did. */
export function compareAndSet(
  key: Key,
  expected: Value | undefined,
  value: Value | undefined,
  options: Expiry = {},
): Write<boolean> {
  checkOptions('op.compareAndSet', options);
  return write({
    case: 'compareAndSet',
    value: {
      key: values.keyBytes(key),
      expected: expected === undefined ? undefined : values.valueBytes(expected),
      value: value === undefined ? undefined : values.valueBytes(value),
      ttlMs: values.optionalTtlMs(options.ttlMs),
    },
  });
}

/** Adds to a 64-bit counter. The result is the sum. Only a node of release 5 returns an error in its place. */
export function increment(key: Key, amount: Integer = 1, options: Expiry = {}): Write<bigint | NotAppliedError> {
  checkOptions('op.increment', options);
  const ttlMs = values.optionalTtlMs(options.ttlMs);
  return write({
    case: 'increment',
    value: { key: values.keyBytes(key), amount: values.integer(amount, 'amount'), ttlMs },
  });
}

/** Adds to a 64-bit counter, and requires that the sum is from `min` to `max`. The result is the sum. */
export function add(key: Key, amount: Integer, options: Bounds & Expiry = {}): Operation<bigint> {
  checkOptions('op.add', options);
  return operation({
    case: 'add',
    value: {
      key: values.keyBytes(key),
      amount: values.integer(amount, 'amount'),
      min: values.optionalInteger(options.min, 'min'),
      max: values.optionalInteger(options.max, 'max'),
      ttlMs: values.optionalTtlMs(options.ttlMs),
    },
  });
}

/** Reads a key. */
export function get(key: Key): Operation<Buffer | undefined> {
  return operation({ case: 'get', value: { key: values.keyBytes(key) } });
}

/** Requires that a key does not exist. */
export function checkAbsent(key: Key): Operation<undefined> {
  return operation({ case: 'check', value: { key: values.keyBytes(key), expected: { case: 'absent', value: true } } });
}

/** Requires that a key has the bytes of `value`. */
export function checkValue(key: Key, value: Value): Operation<undefined> {
  const expected = { case: 'value', value: values.valueBytes(value) } as const;
  return operation({ case: 'check', value: { key: values.keyBytes(key), expected } });
}

/** Requires that a key has not changed since it was read with this `Entry.writtenAt`. */
export function checkWrittenAt(key: Key, writtenAt: bigint): Operation<undefined> {
  const expected = { case: 'writtenAt', value: values.timestamp(writtenAt, 'writtenAt') } as const;
  return operation({ case: 'check', value: { key: values.keyBytes(key), expected } });
}

/** Lets a key expire after `ttlMs`. The result is whether it exists. */
export function expire(key: Key, ttlMs: number): Operation<boolean> {
  return operation({ case: 'expire', value: { key: values.keyBytes(key), ttlMs: values.ttlMs(ttlMs) } });
}

/** Removes the expiry time of a key. The result is whether it exists. */
export function persist(key: Key): Operation<boolean> {
  return operation({ case: 'persist', value: { key: values.keyBytes(key) } });
}
