// Where and when the next attempt of a call is made.

import { randomInt } from 'node:crypto';
import type { DescMessage, DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import { RetryBudget } from './budget.js';
import { ABORTED, caught, Failure } from './failure.js';
import { Joiner } from './joining.js';
import type { CallOptions, ClientOptions } from './options.js';
import { Kv } from './stubs/isotherm/v1/kv_pb.js';
import { type Method, Transport } from './transport.js';
import { timeoutMs } from './values.js';

const TIMEOUT_MS = 30_000;
// A node gives up after 10 s. Its error says whether a write was applied, which a timeout of the client cannot.
const ATTEMPT_TIMEOUT_MS = 12_000;
const PAUSE_MIN_MS = 10;
const PAUSE_MAX_MS = 500;
const RESERVE_MAX_MS = 500;
// A retry stops waiting for a token when this part of the time limit is left, or LAST_RETRY_MAX_MS if that is less.
const LAST_RETRY_PART = 0.75;
const LAST_RETRY_MAX_MS = 1500;
// One write renews a timestamp of the first age. Meanwhile the others use it, up to the second.
const TIMESTAMP_RENEWAL_MS = 1000;
const TIMESTAMP_AGE_MAX_MS = 3000;
const SLOW_MS = 1000;
// A node counts as alive for this long after an answer.
const ALIVE_MS = 100;
// A name gets a new channel this long after a failure, unless any node has answered meanwhile.
const DOUBT_MAX_MS = 1000;
const ADDRESS = /^(\[[^\]\s]+\]|[^:/\s]+):[0-9]{1,5}$/;

/** What the calls of a client share. */
export class Session {
  readonly addresses: readonly string[];
  readonly transport: Transport;
  readonly joiner: Joiner;
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  /** A client stays with a node until that fails. The random start spreads many clients over the nodes. */
  node: number;
  /** By the address and the method. */
  readonly answeredAt = new Map<string, number>();
  readonly doubtedSince = new Map<string, number>();
  readonly budget = new RetryBudget();
  #timestamp = { ts: 0n, askedAt: 0 };
  #renewedAt = 0;

  constructor(addresses: string | readonly string[], options: ClientOptions) {
    this.addresses = String(addresses)
      .split(',')
      .map((address) => address.trim());
    if (!this.addresses.every((address) => ADDRESS.test(address))) {
      const given = JSON.stringify(addresses);
      throw new RangeError(`give the addresses of nodes as HOST:PORT, such as 127.0.0.1:7410, not ${given}`);
    }
    this.transport = new Transport(options.credentials);
    this.joiner = new Joiner(this.transport);
    this.timeoutMs = timeoutMs(options.timeoutMs ?? TIMEOUT_MS, 'timeoutMs');
    this.attemptTimeoutMs = timeoutMs(options.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS, 'attemptTimeoutMs');
    this.node = randomInt(this.addresses.length);
  }

  /** Many calls can fail at one node together. Only the first moves on, or they would come round to it again. */
  leave(node: number): void {
    if (this.node === node) this.node = (node + 1) % this.addresses.length;
  }

  attempts(options: CallOptions): Attempts {
    return new Attempts(this, timeoutMs(options.timeoutMs ?? this.timeoutMs, 'timeoutMs'), options.signal);
  }

  /** `askedAt` is from the wall clock, which also runs while the machine is suspended. */
  noteTimestamp(ts: bigint, askedAt: number): void {
    // A slow write must not replace a newer one.
    if (askedAt < this.#timestamp.askedAt && this.#timestamp.askedAt <= Date.now()) return;
    this.#timestamp = { ts, askedAt };
  }

  /** Undefined: the caller has to ask for one. If every write did, a slow node would get twice the calls. */
  recentTimestamp(): bigint | undefined {
    const [{ ts, askedAt }, now] = [this.#timestamp, Date.now()];
    const [ageMs, renewalMs] = [Math.abs(now - askedAt), Math.abs(now - this.#renewedAt)];
    if (ts && ageMs <= TIMESTAMP_AGE_MAX_MS && Math.min(ageMs, renewalMs) <= TIMESTAMP_RENEWAL_MS) return ts;
    this.#renewedAt = now;
    return undefined;
  }
}

/** The attempts of one call, within its time limit. */
export class Attempts {
  #node: number;
  #deadline = 0;
  #pauseMs = 0;
  #answer = '';
  #hasToken = false;
  isRetry = false;

  constructor(
    readonly session: Session,
    readonly timeoutMs: number,
    readonly signal: AbortSignal | undefined,
  ) {
    this.#node = session.node;
    this.restart();
  }

  restart(): void {
    this.#deadline = performance.now() + this.timeoutMs;
    this.#pauseMs = PAUSE_MIN_MS;
    this.#answer = '';
  }

  get address(): string {
    return this.session.addresses[this.#node] ?? '';
  }

  leftMs(): number {
    return Math.max(this.#deadline - performance.now(), 1);
  }

  /** One attempt. Throws a `Failure`. */
  async send<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
  ): Promise<MessageShape<O>> {
    const [limitMs, since] = [Math.min(this.leftMs(), this.session.attemptTimeoutMs), performance.now()];
    const wasAborted = this.signal?.aborted;
    this.followName();
    try {
      const response = await this.session.joiner.call(this, method, request, limitMs);
      this.noteAnswer(method);
      return response;
    } catch (error) {
      if (this.signal?.aborted && !wasAborted) this.noteAborted(method, since);
      if (error instanceof Failure) this.noteFailure(method, error);
      throw error;
    }
  }

  /**
   * Makes sure that the node is alive, before a call that cannot be repeated. Throws a `Failure`. gRPC does not say
   * whether a failed call was sent, so a node that has long been dead would leave its outcome unknown.
   */
  async probe(method: DescMethod): Promise<void> {
    const answeredAt = this.session.answeredAt.get(`${this.address}/${method.name}`) ?? -Infinity;
    if (performance.now() - answeredAt > ALIVE_MS) await this.send(Kv.method.timestamp, {});
  }

  /** Lets later calls go to the next node. */
  leave(): void {
    this.session.leave(this.#node);
  }

  /** To be called before each attempt. gRPC does not look a name up while any server keeps its connection. */
  followName(): void {
    const { doubtedSince, transport } = this.session;
    if (performance.now() - (doubtedSince.get(this.address) ?? Infinity) < DOUBT_MAX_MS) return;
    doubtedSince.delete(this.address);
    transport.retire(this.address);
  }

  noteFailure(method: DescMethod, failure: Failure): void {
    const { addresses, answeredAt, doubtedSince } = this.session;
    if (failure.suggestsWrongAddress && !doubtedSince.has(this.address)) {
      doubtedSince.set(this.address, performance.now());
    }
    if (failure.reason === 'UNIMPLEMENTED') {
      // If no node has ever answered such a call, the address is probably wrong or the cluster too old.
      failure.isFromStranger = addresses.some((address) => answeredAt.has(`${address}/${method.name}`));
      this.session.leave(this.#node);
    }
  }

  noteAnswer(method: DescMethod): void {
    this.session.answeredAt.set(`${this.address}/${method.name}`, performance.now());
    // The old channel of a dead node fails at once, whereas a new one would make calls wait while it connects.
    this.session.doubtedSince.clear();
  }

  /** Not every answer is one: a busy node still gives timestamps, and refuses a batch within a response. */
  noteSuccess(): void {
    this.session.budget.noteSuccess(this.#hasToken);
    this.#hasToken = false;
  }

  /**
   * A program whose own limit is shorter than an attempt never sees one fail, so an abort counts as a failure.
   * A short wait does not count if the node has answered a like call meanwhile, because the next node may be worse.
   */
  noteAborted(method: DescMethod, since: number): void {
    const answeredAt = this.session.answeredAt.get(`${this.address}/${method.name}`) ?? since;
    if (answeredAt <= since || performance.now() - since >= SLOW_MS) this.session.leave(this.#node);
  }

  /** All attempts of a call that changes nothing. */
  async read<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
  ): Promise<MessageShape<O>> {
    for (;;) {
      try {
        const response = await this.send(method, request);
        this.noteSuccess();
        return response;
      } catch (error) {
        await this.retryRead(caught(error));
      }
    }
  }

  /** Waits for the next attempt of a read, or throws the error for the program. */
  async retryRead(failure: Failure): Promise<void> {
    if (failure.reason === ABORTED) this.signal?.throwIfAborted();
    if (!(failure.isTemporary && (await this.again(failure)))) throw failure.error();
  }

  /** Turns to the next node, and pauses. False if there is no time for another attempt. */
  async again(failure: Failure): Promise<boolean> {
    // In an outage the last attempt often goes to a dead node, while a living one has named the cause.
    if (failure.reason === 'NO_RESPONSE') failure.message += this.#answer;
    else this.#answer = `. Before that, ${this.address} answered: ${failure.message}`;
    this.session.leave(this.#node);
    [this.#node, this.isRetry] = [this.session.node, true];
    const hasTime = await this.pause(failure.pauseMs);
    if (!failure.suggestsOverload) return hasTime;
    const { budget, transport } = this.session;
    // The next attempt reports an abort, or that the client is closed.
    if (transport.stopped(this.signal)) return true;
    // The oldest call gets the next token. With little time left, its retry would only add to the load.
    const waitMs = this.leftMs() - Math.min(this.timeoutMs * LAST_RETRY_PART, LAST_RETRY_MAX_MS);
    this.#hasToken = hasTime && (await budget.take(transport.sleep(this, Math.max(waitMs, 0))));
    if (this.#hasToken && this.#timeToRetryMs() > 0) return true;
    // A program that got its error sooner would call again sooner, and a new call needs no token.
    await transport.sleep(this, this.leftMs()).ended;
    return transport.stopped(this.signal) !== undefined;
  }

  async pause(atLeastMs = 0): Promise<boolean> {
    const roomMs = this.#timeToRetryMs();
    // Calls that were refused together must not return together, but none loses its retry to the jitter.
    const jitterMs = (Math.random() / 2) * Math.max(Math.min(atLeastMs, roomMs - atLeastMs), 0);
    const pauseMs = Math.max(this.#pauseMs * (0.5 + Math.random()), atLeastMs + jitterMs);
    this.#pauseMs = Math.min(this.#pauseMs * 2, PAUSE_MAX_MS);
    if (pauseMs >= roomMs) return false;
    // The next attempt reports an abort.
    await this.session.transport.sleep(this, pauseMs).ended;
    return this.#timeToRetryMs() > 0;
  }

  #timeToRetryMs(): number {
    // An attempt just before the deadline would hide the cause, and turn a refusal into an unknown outcome.
    return this.leftMs() - Math.min(this.timeoutMs / 10, RESERVE_MAX_MS);
  }
}
