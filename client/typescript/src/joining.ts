// Lets the calls that begin in one turn of the event loop share a request. No call waits for a later one.

import type { DescMessage, DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { caught, Failure, noResponse, ofOutcome } from './failure.js';
import { Kv, type TimestampResponse, type TransactResponse } from './stubs/isotherm/v1/kv_pb.js';
import { encode, type Method, type Target, type Transport } from './transport.js';
import { buffer } from './values.js';

type Joinable = typeof Kv.method.transact | typeof Kv.method.timestamp;
/** Undefined: the call has not been executed, and has to go alone. */
type Reply = TransactResponse | TimestampResponse | Failure | undefined;

const JOINED = [Kv.method.transact, Kv.method.timestamp];
// Far below the limits of a request, so that a busy node can admit a part of a burst.
const CALLS_MAX = 250;
const BYTES_MAX = 256 << 10;
const TIMEOUT_FIELD = Kv.method.transact.input.field.timeoutMs.number;
const TRANSACTIONS_FIELD = Kv.method.transactEach.input.field.transactions.number;

interface Call {
  request: Buffer;
  until: number;
  /** It is removed when the call has its reply, or has left. */
  settle: ((reply: Reply) => void) | undefined;
}

/** The calls of one request. */
class Group implements Target {
  calls: Call[] = [];
  bytes = 0;
  waiting = 0;
  readonly abort = new AbortController();
  readonly signal = this.abort.signal;

  constructor(
    readonly address: string,
    readonly method: Joinable,
  ) {}

  limitMs(): number {
    return Math.max(this.calls.reduce((last, { until }) => Math.max(last, until), 0) - performance.now(), 1);
  }

  /** Ends the calls that still wait. Each gets its own failure, because a retry adds to the message. */
  answer(reply: Reply): void {
    for (const call of this.calls) call.settle?.(reply instanceof Failure ? reply.copy() : reply);
  }
}

export class Joiner {
  /** By the address and the method. */
  readonly #open = new Map<string, Group>();
  /** The number of running calls whose method can be joined. */
  #joinable = 0;

  constructor(readonly transport: Transport) {}

  /** One attempt, which shares a request with others if it can. Throws a `Failure`. */
  async call<I extends DescMessage, O extends DescMessage>(
    target: Target,
    method: Method<I, O>,
    request: MessageInitShape<I>,
    limitMs: number,
  ): Promise<MessageShape<O>> {
    const [bytes, until] = [encode(method.input, request), performance.now() + limitMs];
    const joinable = JOINED.find((one) => one === (method as DescMethod));
    if (!joinable) return this.transport.call(target, method, bytes, limitMs);
    this.#joinable += 1;
    try {
      // A program that makes one call at a time does not even wait for the end of the turn.
      const reply = this.#joinable > 1 ? await this.#join(target, joinable, bytes, limitMs) : undefined;
      if (reply instanceof Failure) throw reply;
      if (reply) return reply as unknown as MessageShape<O>;
      return await this.transport.call(target, method, bytes, Math.max(until - performance.now(), 1));
    } finally {
      this.#joinable -= 1;
    }
  }

  /** Adds a call to a group. The call keeps its own time limit and signal. */
  #join(target: Target, method: Joinable, request: Buffer, limitMs: number): Promise<Reply> {
    const [{ address, signal }, now, { transport }] = [target, performance.now(), this];
    if (request.length > BYTES_MAX || transport.stopped(signal)) return Promise.resolve(undefined);
    const group = this.#groupFor(address, method, request.length);
    return new Promise((resolve) => {
      const settle = (reply: Reply, isLeaving = false) => {
        call.settle = undefined;
        clearTimeout(timer);
        release();
        group.waiting -= 1;
        // After its last outcome a stream ends by itself, which costs the node less than a cancellation.
        if (isLeaving && group.waiting === 0) group.abort.abort();
        resolve(reply);
      };
      const call: Call = { request, until: now + limitMs, settle };
      const timer = setTimeout(() => {
        settle(noResponse(`no response from ${address} within ${Math.round(limitMs)} ms`, true), true);
      }, Math.ceil(limitMs));
      const cancel = () => {
        settle(transport.stopped(signal, true), true);
      };
      const release = transport.track(target, { cancel });
      group.calls.push(call);
      group.bytes += request.length;
      group.waiting += 1;
    });
  }

  #groupFor(address: string, method: Joinable, bytes: number): Group {
    const key = `${address}/${method.name}`;
    const open = this.#open.get(key);
    // One that all its calls have left is aborted.
    if (open?.waiting && (bytes === 0 || (open.calls.length < CALLS_MAX && open.bytes + bytes <= BYTES_MAX))) return open;
    const group = new Group(address, method);
    this.#open.set(key, group);
    setImmediate(() => {
      if (this.#open.get(key) === group) this.#open.delete(key);
      void this.#send(group);
    });
    return group;
  }

  async #send(group: Group): Promise<void> {
    group.calls = group.calls.filter((call) => call.settle);
    try {
      if (group.calls.length < 2) group.answer(undefined);
      else if (group.method === Kv.method.transact) await this.#transact(group);
      else group.answer(await this.transport.call(group, Kv.method.timestamp, Buffer.alloc(0), group.limitMs()));
    } catch (error) {
      group.answer(error instanceof Failure ? error : noResponse(`${group.address} has answered badly: ${String(error)}`));
    }
  }

  async #transact(group: Group): Promise<void> {
    const [writer, now, limitMs] = [new BinaryWriter(), performance.now(), group.limitMs()];
    for (const { request, until } of group.calls) {
      // A field can be appended to an encoded message.
      writer.tag(TRANSACTIONS_FIELD, WireType.LengthDelimited).fork().raw(request);
      writer.tag(TIMEOUT_FIELD, WireType.Varint).uint32(Math.max(Math.ceil(until - now), 1));
      writer.join();
    }
    const stream = this.transport.open(group, Kv.method.transactEach, buffer(writer.finish()), limitMs);
    try {
      // The end of the stream is a failure too, which no call waits for.
      for (;;) {
        const [{ positions, outcomes }] = await stream.receive(limitMs);
        for (const [at, outcome] of outcomes.entries()) group.calls[positions[at] ?? -1]?.settle?.(ofOutcome(outcome));
      }
    } catch (error) {
      const failure = caught(error);
      if (failure.mayBeApplied || failure.isTemporary) throw failure;
      group.answer(undefined);
    } finally {
      stream.cancel();
    }
  }
}
