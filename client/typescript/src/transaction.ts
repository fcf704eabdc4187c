// Interactive transactions. They read at one timestamp, and commit their writes with a check of each key read.

import type { Attempts } from './attempts.js';
import { GuardFailedError, UnavailableError } from './errors.js';
import * as op from './op.js';
import type { Bounds, Expiry } from './options.js';
import { type Entry, getMany } from './reads.js';
import { buffer, type Integer, type Key, keyBytes, parseJson, type Value } from './values.js';
import { transact } from './writes.js';

const COUNTER = /^[+-]?[0-9]{1,100}$/;

/** What `Client.transaction` gives to its function. Its writes send nothing before the commit. */
export interface Transaction {
  /** The value at the timestamp of this run, with the effects of its earlier writes. */
  get(key: Key): Promise<Buffer | undefined>;
  /** The same, parsed. */
  getJson(key: Key): Promise<unknown>;
  put(key: Key, value: Value, options?: Expiry): void;
  delete(key: Key): void;
  /** Adds to a counter. It causes no conflict, unless the function also reads the key. */
  add(key: Key, amount: Integer, options?: Bounds & Expiry): void;
  expire(key: Key, ttlMs: number): void;
}

/** One run of a function. Its keys are in hexadecimal, because a map compares arrays by identity. */
class Run implements Transaction {
  isOpen = true;
  private at: bigint | undefined;
  private first: string | undefined;
  private readonly read = new Map<string, Entry | undefined>();
  private readonly written: { key: string; operation: op.Operation }[] = [];

  constructor(private readonly runs: Attempts) {}

  async get(given: Key): Promise<Buffer | undefined> {
    const key = this.use(given);
    const own = this.written.filter((write) => write.key === key).map((write) => write.operation.message.kind);
    // After a put or a delete the value does not depend on the row, so the commit need not check it.
    const isReplaced = own.some((kind) => kind.case === 'put' || kind.case === 'remove');
    let value = isReplaced ? undefined : (await this.stored(key))?.value;
    for (const kind of own) {
      if (kind.case === 'put') value = buffer(kind.value.value);
      if (kind.case === 'remove') value = undefined;
      const counter = kind.case === 'add' ? (value?.toString() ?? '0') : '';
      if (kind.case === 'add' && COUNTER.test(counter)) value = Buffer.from(String(BigInt(counter) + kind.value.amount));
    }
    // A copy, because the program may change it.
    return value && Buffer.from(value);
  }

  async getJson(key: Key): Promise<unknown> {
    return parseJson(key, await this.get(key));
  }

  put(key: Key, value: Value, options?: Expiry): void {
    this.push(key, op.put(key, value, options));
  }

  delete(key: Key): void {
    this.push(key, op.delete(key));
  }

  add(key: Key, amount: Integer, options?: Bounds & Expiry): void {
    this.push(key, op.add(key, amount, options));
  }

  expire(key: Key, ttlMs: number): void {
    this.push(key, op.expire(key, ttlMs));
  }

  /** False after a conflict. */
  async commit(): Promise<boolean> {
    if (this.written.length === 0) return true;
    // The first key stays first, because its range decides. A check precedes the writes of its key.
    const read = [...this.read]
      .sort(([a], [b]) => Number(b === this.first) - Number(a === this.first))
      .map(([key, row]) => ({ key: Buffer.from(key, 'hex'), writtenAt: row?.writtenAt }));
    const checks = read.map(({ key, writtenAt }) => (writtenAt ? op.checkWrittenAt(key, writtenAt) : op.checkAbsent(key)));
    const start = this.first === this.written[0]?.key && !this.read.has(this.first ?? '') ? 1 : 0;
    const writes = this.written.map((write) => write.operation);
    try {
      await transact(this.attempts(), [...writes.slice(0, start), ...checks, ...writes.slice(start)], true);
      return true;
    } catch (error) {
      if (!(error instanceof GuardFailedError)) throw error;
      const { message, reason, position } = error;
      if (position >= start && position < start + checks.length) return false;
      // The cluster names only one failed guard, and the function may have computed it from outdated reads.
      const keys = read.map(({ key }) => key);
      const { entries } = await getMany(this.attempts(), keys, undefined);
      if (read.some(({ writtenAt }, at) => writtenAt !== entries[at]?.writtenAt)) return false;
      const own = new GuardFailedError(message, reason, position < start ? position : position - checks.length);
      throw Object.assign(own, { seen: error.seen });
    }
  }

  private push(key: Key, operation: op.Operation): void {
    this.written.push({ key: this.use(key), operation });
  }

  private use(key: Key): string {
    if (!this.isOpen) throw new Error('this transaction has ended: use it only inside of its function, and await it');
    const used = keyBytes(key).toString('hex');
    this.first ??= used;
    return used;
  }

  private async stored(key: string): Promise<Entry | undefined> {
    while (!this.read.has(key)) {
      const { entries, at } = await getMany(this.attempts(), [Buffer.from(key, 'hex')], this.at);
      // Of concurrent first reads, the quickest sets the timestamp, and the others are repeated.
      this.at ??= at;
      if (at === this.at) this.read.set(key, entries[0]);
    }
    return this.read.get(key);
  }

  /** With the rest of the time of all runs, a late commit would have an unknown outcome. */
  private attempts(): Attempts {
    return this.runs.session.attempts(this.runs);
  }
}

export async function run<T>(runs: Attempts, body: (transaction: Transaction) => T | Promise<T>): Promise<T> {
  for (;;) {
    runs.signal?.throwIfAborted();
    const transaction = new Run(runs);
    let value: T;
    try {
      value = await body(transaction);
    } finally {
      transaction.isOpen = false;
    }
    if (await transaction.commit()) return value;
    if (!(await runs.pause())) {
      const advice = 'try again, or change counters with `add` and without reading them';
      throw new UnavailableError(`the transaction had conflicts until its time limit: ${advice}`, 'CONFLICT');
    }
  }
}
