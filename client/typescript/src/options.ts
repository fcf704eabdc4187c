import type { Credentials } from './credentials.js';
import type { Integer, Key } from './values.js';

export interface ClientOptions {
  /** For a cluster with certificates. */
  credentials?: Credentials | undefined;
  /** Limits a call with all its retries. The default is 30,000. */
  timeoutMs?: number | undefined;
  /** Limits each attempt. The default is 12,000. */
  attemptTimeoutMs?: number | undefined;
}

export interface CallOptions {
  /** Replaces the client's time limit. For an iterator it limits each time without progress. */
  timeoutMs?: number | undefined;
  /** Ends the call with the reason of the signal, or with `OutcomeUnknownError` if it may have written. */
  signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /** The timestamp to read at, instead of now. */
  at?: bigint | undefined;
}

export interface Expiry {
  /** Lets the key expire after this number of milliseconds. A counter keeps an expiry time that it already has. */
  ttlMs?: number | undefined;
}

/** The least and the greatest sum that is allowed. */
export interface Bounds {
  min?: Integer | undefined;
  max?: Integer | undefined;
}

export interface TransactOptions extends CallOptions {
  /** With false, all results are `FORGOTTEN`, and keys in several ranges take a round of replication less. */
  results?: boolean | undefined;
}

export interface ExecuteOptions extends CallOptions {
  /** Lets the statement write any number of rows, but not atomically. `timeoutMs` then limits each part. */
  inParts?: boolean | undefined;
}

export interface ScanOptions extends ReadOptions {
  /** The first key, with its prefix. */
  start?: Key | undefined;
  /** The first key that is left out, with its prefix. */
  end?: Key | undefined;
  limit?: Integer | undefined;
  reverse?: boolean | undefined;
  keysOnly?: boolean | undefined;
}

export interface WatchOptions extends CallOptions {
  /** Begins with the changes above this timestamp. */
  after?: bigint | undefined;
  /** Begins with all current rows. */
  snapshot?: boolean | undefined;
  /** Ends at this timestamp. It needs `after`. */
  until?: bigint | undefined;
  /** Each change also has the row before it. */
  previous?: boolean | undefined;
  /** Each `Changes` has only the last change of a key. */
  coalesce?: boolean | undefined;
  keysOnly?: boolean | undefined;
}
