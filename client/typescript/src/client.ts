import { type Attempts, Session } from './attempts.js';
import { FORGOTTEN, type IsothermError, OutcomeUnknownError } from './errors.js';
import { execute, type Executed, type Statement } from './execute.js';
import { insert, type RowOutcome } from './insert.js';
import { type Call, checkOptions } from './known-options.js';
import * as op from './op.js';
import type * as Options from './options.js';
import { type Entry, getMany, requestedEntry } from './reads.js';
import * as scan from './scan.js';
import * as sql from './sql.js';
import { Kv } from './stubs/isotherm/v1/kv_pb.js';
import { run, type Transaction } from './transaction.js';
import * as values from './values.js';
import type { Integer, Key, Value } from './values.js';
import * as watch from './watch.js';
import { batch, type BatchResults, type Committed, transact, transactMany, write } from './writes.js';

type WriteOptions = Options.CallOptions & Options.Expiry;

/** A client for the whole process. It connects at its first call. */
export class Client {
  readonly #session: Session;

  /** `addresses` names some nodes as `HOST:PORT`, in an array or separated by commas. */
  constructor(addresses: string | readonly string[], options: Options.ClientOptions = {}) {
    checkOptions('Client', options);
    this.#session = new Session(addresses, options);
  }

  /** The value of a key, or `undefined` if it is absent. */
  async get(key: Key, options?: Options.ReadOptions): Promise<Buffer | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  /** The value of a key, parsed. A number that would lose digits as a `number` becomes a `bigint` or a `Decimal`. */
  async getJson(key: Key, options?: Options.ReadOptions): Promise<unknown> {
    return (await this.getEntry(key, options))?.json();
  }

  /** The value of a key, with the timestamps of its write and of its expiry. */
  async getEntry(key: Key, options: Options.ReadOptions = {}): Promise<Entry | undefined> {
    const request = { key: values.keyBytes(key), at: values.optionalTimestamp(options.at, 'at') };
    const row = await this.#attempts('get', options).read(Kv.method.get, request);
    return requestedEntry(request.key, row);
  }

  /** The entries of any number of keys at one timestamp, in the order of the keys. */
  async getMany(keys: readonly Key[], options: Options.ReadOptions = {}): Promise<(Entry | undefined)[]> {
    const given: unknown = keys;
    if (!Array.isArray(given)) throw new TypeError('give an array of keys, or use get for a single one');
    const listed = keys.map((key) => values.keyBytes(key));
    return (await getMany(this.#attempts('getMany', options), listed, values.optionalTimestamp(options.at, 'at'))).entries;
  }

  /** A current timestamp. Reads `at` it see the same state. */
  async timestamp(options: Options.CallOptions = {}): Promise<bigint> {
    return (await this.#attempts('timestamp', options).read(Kv.method.timestamp, {})).ts;
  }

  /** Sets a key, which expires only with `ttlMs`. Returns the timestamp of the write. */
  async put(key: Key, value: Value, options: WriteOptions = {}): Promise<bigint> {
    const [attempts, ttlMs] = [this.#attempts('put', options), values.optionalTtlMs(options.ttlMs)];
    const request = { key: values.keyBytes(key), value: values.valueBytes(value), ttlMs };
    return (await write(attempts, (id) => attempts.send(Kv.method.put, { ...request, ...id }))).ts;
  }

  /** Removes a key, and returns whether it existed. */
  async delete(key: Key, options: Options.CallOptions = {}): Promise<boolean> {
    const [attempts, request] = [this.#attempts('delete', options), { key: values.keyBytes(key) }];
    return (await write(attempts, (id) => attempts.send(Kv.method.delete, { ...request, ...id }))).existed;
  }

  /** Sets a key if it has the bytes of `expected`, and returns whether it did. `undefined` stands for an absent key. */
  async compareAndSet(
    key: Key,
    expected: Value | undefined,
    value: Value | undefined,
    options: WriteOptions = {},
  ): Promise<boolean> {
    const attempts = this.#attempts('compareAndSet', options);
    const request = {
      key: values.keyBytes(key),
      expected: expected === undefined ? undefined : values.valueBytes(expected),
      value: value === undefined ? undefined : values.valueBytes(value),
      ttlMs: values.optionalTtlMs(options.ttlMs),
    };
    return (await write(attempts, (id) => attempts.send(Kv.method.compareAndSet, { ...request, ...id }))).applied;
  }

  /** Adds to a 64-bit counter, and returns the sum. */
  async increment(key: Key, amount: Integer = 1, options: WriteOptions = {}): Promise<bigint> {
    const [attempts, ttlMs] = [this.#attempts('increment', options), values.optionalTtlMs(options.ttlMs)];
    const request = { key: values.keyBytes(key), amount: values.integer(amount, 'amount'), ttlMs };
    return (await write(attempts, (id) => attempts.send(Kv.method.increment, { ...request, ...id }))).value;
  }

  /** As `increment`, but throws `GuardFailedError` and changes nothing unless the sum is from `min` to `max`. */
  async add(key: Key, amount: Integer, options: WriteOptions & Options.Bounds = {}): Promise<bigint> {
    checkOptions('add', options);
    const { min, max, ttlMs, timeoutMs, signal } = options;
    const [sum] = (await this.transact([op.add(key, amount, { min, max, ttlMs })], { timeoutMs, signal })).results;
    if (sum !== FORGOTTEN) return sum;
    throw new OutcomeUnknownError('the amount was added, but the cluster has forgotten the sum', 'FORGOTTEN');
  }

  /** Lets a key expire after `ttlMs`, and returns whether it exists. */
  async expire(key: Key, ttlMs: number, options: Options.CallOptions = {}): Promise<boolean> {
    const attempts = this.#attempts('expire', options);
    const request = { key: values.keyBytes(key), ttlMs: values.ttlMs(ttlMs) };
    return (await write(attempts, (id) => attempts.send(Kv.method.expire, { ...request, ...id }))).existed;
  }

  /** Removes the expiry time of a key, and returns whether it exists. */
  async persist(key: Key, options: Options.CallOptions = {}): Promise<boolean> {
    const [attempts, request] = [this.#attempts('persist', options), { key: values.keyBytes(key) }];
    return (await write(attempts, (id) => attempts.send(Kv.method.persist, { ...request, ...id }))).existed;
  }

  /** The milliseconds until a key expires: `Infinity` if it never does, and `undefined` if it is absent. */
  async ttlMs(key: Key, options: Options.CallOptions = {}): Promise<number | undefined> {
    const { found, ttlMs } = await this.#attempts('ttlMs', options).read(Kv.method.ttl, { key: values.keyBytes(key) });
    return found ? Number(ttlMs ?? Infinity) : undefined;
  }

  /**
   * Executes writes, atomically only on each range, and returns their results. Throws `IncompleteBatchError` if some
   * have failed while others were or may have been applied.
   */
  async batch<const W extends readonly op.Write[]>(writes: W, options: Options.CallOptions = {}): Promise<BatchResults<W>> {
    return (await batch(this.#attempts('batch', options), writes)) as BatchResults<W>;
  }

  /**
   * Executes all operations at one timestamp, or throws `GuardFailedError` and executes none. Name the most contended
   * key first.
   */
  async transact<const O extends readonly op.Operation[]>(
    operations: O,
    options: Options.TransactOptions = {},
  ): Promise<Committed<O>> {
    return (await transact(this.#attempts('transact', options), operations, options.results === false)) as Committed<O>;
  }

  /**
   * Executes up to 5,000 independent transactions in any order. None fails because of another. Returns for each what
   * `transact` would return or throw. A request above the limits throws `NotAppliedError`.
   */
  async transactMany<const O extends readonly op.Operation[]>(
    transactions: readonly O[],
    options: Options.TransactOptions = {},
  ): Promise<(Committed<O> | IsothermError)[]> {
    const outcomes = await transactMany(this.#attempts('transactMany', options), transactions, options.results === false);
    return outcomes as (Committed<O> | IsothermError)[];
  }

  /**
   * Runs `body`, commits its writes, and returns its value. If a key that it read has changed, it runs again, so it
   * should have no other effects. `timeoutMs` limits when a run may begin, and each request of a run.
   */
  async transaction<T>(body: (txn: Transaction) => T | Promise<T>, options: Options.CallOptions = {}): Promise<T> {
    return run(this.#attempts('transaction', options), body);
  }

  /** The entries with a prefix in key order, at one timestamp. */
  scan(prefix: Key, options: Options.ScanOptions = {}): AsyncGenerator<Entry, void> {
    return scan.entries(this.#attempts('scan', options), scan.request(prefix, options));
  }

  /** Runs a SQL query, with the values of `$1`, `$2` and so on. Its warnings go to `process.emitWarning`. */
  async query(
    statement: string,
    parameters: readonly sql.Parameter[] = [],
    options: Options.ReadOptions = {},
  ): Promise<sql.QueryResult> {
    const request = sql.request(statement, parameters, values.optionalTimestamp(options.at, 'at'));
    const mode = { isLive: false };
    for await (const result of sql.results(this.#attempts('query', options), request, mode)) return result;
    throw new Error('the results of a query end only with an error');
  }

  /**
   * Inserts up to 5,000 rows into a declared table, and returns the outcome of each. It is safe to repeat. A column that
   * a row lacks gets its default. If the call throws `NotAppliedError`, it has stored no row.
   */
  async insert(table: string, rows: readonly object[], options: Options.CallOptions = {}): Promise<RowOutcome[]> {
    return insert(this.#attempts('insert', options), table, rows);
  }

  /** Runs a SQL statement that may write. Of several statements in one text, it returns the result of the last. */
  async execute(
    statement: string,
    parameters: readonly sql.Parameter[] = [],
    options: Options.ExecuteOptions = {},
  ): Promise<Executed> {
    const request = sql.request(statement, parameters);
    const last = (await execute(this.#attempts('execute', options), [request], options.inParts === true)).at(-1);
    if (!last) throw new Error('a node commits only after a statement');
    return last;
  }

  /** Runs statements as one transaction. Each is a text, or an array of a text and its parameters. */
  async executeBlock(statements: readonly Statement[], options: Options.CallOptions = {}): Promise<Executed[]> {
    const given: unknown = statements;
    if (!Array.isArray(given)) throw new TypeError('give an array of statements, or use execute for a single one');
    const requests = statements.map((one) => {
      const [text, ...parameters] = typeof one === 'object' ? one : [one];
      return sql.request(text, parameters);
    });
    return execute(this.#attempts('executeBlock', options), requests, false);
  }

  /** The result of a statement now, and again when it is different or the stream was broken. It can have an `error`. */
  watchQuery(
    statement: string,
    parameters: readonly sql.Parameter[] = [],
    options: Options.CallOptions = {},
  ): AsyncGenerator<sql.QueryResult, void> {
    return sql.results(this.#attempts('watchQuery', options), sql.request(statement, parameters), { isLive: true });
  }

  /** Every change of the keys with a prefix, once and in order. Without other options it begins with the iteration. */
  watch(prefix: Key, options: Options.WatchOptions = {}): AsyncGenerator<watch.Changes, void> {
    const attempts = this.#attempts('watch', options);
    return (options.snapshot ? watch.snapshotAndChanges : watch.changes)(attempts, watch.request(prefix, options));
  }

  /** Closes the connections. Calls that are running fail. */
  close(): void {
    this.#session.transport.close();
  }

  #attempts(call: Call, options: Options.CallOptions): Attempts {
    checkOptions(call, options);
    return this.#session.attempts(options);
  }
}
