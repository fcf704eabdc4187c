// Rows, and reads of given keys.

import type { Attempts } from './attempts.js';
import { NotAppliedError } from './errors.js';
import { type GetResponse, type KeyValue, Kv, ValueType } from './stubs/isotherm/v1/kv_pb.js';
import { buffer, keyText, parseJson } from './values.js';

const KEYS_PER_REQUEST = 1000;

function refuseHash(key: Uint8Array): never {
  const why = 'is a hash: read its fields with sql, or with HGETALL on the Redis port';
  throw new NotAppliedError(`the key ${JSON.stringify(buffer(key).toString())} ${why}`, 'CONDITION');
}

/** A key with its value. */
export class Entry {
  readonly keyBytes: Buffer;
  readonly value: Buffer;
  /** This and `expiresAt` are timestamps of the cluster, not Unix times. */
  readonly writtenAt: bigint;
  readonly expiresAt: bigint | undefined;

  constructor(key: Uint8Array, row: GetResponse | KeyValue) {
    this.keyBytes = buffer(key);
    this.value = buffer(row.value);
    this.writtenAt = row.ts;
    this.expiresAt = row.expiresAt;
    // A scan or a watch goes on past a hash, which has no value to read.
    if (row.valueType === ValueType.HASH) {
      Object.defineProperty(this, 'value', { get: () => refuseHash(key), enumerable: false });
    }
  }

  get key(): string {
    return keyText(this.keyBytes);
  }

  /** The value, parsed. A number that would lose digits as a `number` becomes a `bigint` or a `Decimal`. */
  json(): unknown {
    return parseJson(this.keyBytes, this.value);
  }
}

/** The entry of a key that was asked for. A hash has no value, only an encoded form. */
export function requestedEntry(key: Uint8Array, row: GetResponse): Entry | undefined {
  if (row.valueType === ValueType.HASH) refuseHash(key);
  return row.found ? new Entry(key, row) : undefined;
}

/** The rows, and the timestamp at which all were read. */
export async function getMany(attempts: Attempts, keys: Buffer[], at: bigint | undefined) {
  const entries: (Entry | undefined)[] = [];
  while (entries.length < keys.length) {
    const rest = keys.slice(entries.length, entries.length + KEYS_PER_REQUEST);
    const response = await attempts.read(Kv.method.getMany, { keys: rest, at });
    at = response.at;
    // A response has only as many values as fit.
    entries.push(...response.values.map((row, n) => requestedEntry(rest[n] as Buffer, row)));
  }
  return { entries, at };
}
