// Checks the arguments of programs, and converts them to what the API takes.

import { isUtf8 } from 'node:buffer';
import { fromJson, toJson } from './json.js';

/** Text is stored as UTF-8. */
export type Key = string | Uint8Array;
/** Bytes and text are stored as they are, and everything else as JSON. */
export type Value = Uint8Array | string | number | bigint | boolean | object;
/** A `number` must be a safe integer. */
export type Integer = number | bigint;

export const INT64 = [-(2n ** 63n), 2n ** 63n - 1n] as const;
export const UINT64 = [0n, 2n ** 64n - 1n] as const;
const TTL_MS = [1n, 100n * 366n * 86_400_000n] as const;
// Timers of Node.js fire at once beyond 2^31 ms.
const TIMEOUT_MAX_MS = 10 * 86_400_000;

export function kindOf(value: unknown): string {
  return value === null ? 'null' : typeof value;
}

/** The same bytes, without a copy. */
export function buffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function wellFormed(text: string, name: string): string {
  if (!text.isWellFormed()) throw new RangeError(`${name} has half of a surrogate pair, which UTF-8 cannot store`);
  return text;
}

/** Bytes are copied, because a retry must send the same ones even if the program reuses its array. */
export function keyBytes(key: Key, name = 'a key'): Buffer {
  if (typeof key === 'string') return Buffer.from(wellFormed(key, name));
  if (key instanceof Uint8Array) return Buffer.from(key);
  throw new TypeError(`${name} must be a string or a Uint8Array, not ${kindOf(key)}`);
}

export function keyText(key: Buffer): string {
  if (!isUtf8(key)) throw new RangeError(`the key 0x${key.toString('hex')} is not UTF-8: use keyBytes`);
  return key.toString();
}

/** The first key with a prefix, and the first one after them all. An empty end means the end of the key space. */
export function span(prefix: Key): { startKey: Buffer; endKey: Buffer } {
  const startKey = keyBytes(prefix, 'a prefix');
  const last = startKey.findLastIndex((byte) => byte !== 0xff);
  const endKey = Buffer.from(startKey.subarray(0, last + 1).map((byte, at) => (at === last ? byte + 1 : byte)));
  return { startKey, endKey };
}

export function valueBytes(value: Value | null | undefined): Buffer {
  if (typeof value === 'string' || value instanceof Uint8Array) return keyBytes(value, 'a value');
  const json = value === null ? undefined : toJson(value);
  if (json === undefined) throw new TypeError(`a value cannot be ${kindOf(value)}: give bytes, text or JSON data`);
  return Buffer.from(json);
}

export function parseJson(key: Key, value: Buffer | undefined): unknown {
  if (value === undefined) return undefined;
  try {
    if (!isUtf8(value)) throw new SyntaxError('it is not UTF-8');
    return fromJson(value.toString());
  } catch (cause) {
    throw new SyntaxError(`the value of ${keyBytes(key).toString()} is not JSON: read its bytes instead`, { cause });
  }
}

export function integer(value: Integer, name: string, [min, max]: readonly [bigint, bigint] = INT64): bigint {
  if (typeof value !== 'bigint' && !Number.isSafeInteger(value)) {
    throw new TypeError(`${name} must be a bigint or a safe integer, not the ${kindOf(value)} ${value}`);
  }
  if (value < min || value > max) throw new RangeError(`${name} must be from ${min} to ${max}, not ${value}`);
  return BigInt(value);
}

export function optionalInteger(value: Integer | undefined, name: string, bounds?: readonly [bigint, bigint]) {
  return value === undefined ? undefined : integer(value, name, bounds);
}

/** A timestamp has more than 53 bits, so a `number` has already been rounded. */
export function timestamp(value: bigint, name: string): bigint {
  if (typeof value !== 'bigint') throw new TypeError(`${name} must be a bigint, not ${kindOf(value)}`);
  return integer(value, name, UINT64);
}

export function optionalTimestamp(value: bigint | undefined, name: string): bigint | undefined {
  return value === undefined ? undefined : timestamp(value, name);
}

export function ttlMs(value: number): bigint {
  return integer(value, 'ttlMs', TTL_MS);
}

export function optionalTtlMs(value: number | undefined): bigint | undefined {
  return value === undefined ? undefined : ttlMs(value);
}

export function timeoutMs(value: number, name: string): number {
  if (typeof value === 'number' && value >= 1 && value <= TIMEOUT_MAX_MS) return value;
  throw new RangeError(`${name} must be a number of milliseconds from 1 to 10 days, not ${value}`);
}
