// Single attempts over gRPC.

import { lookup } from 'node:dns';
import { isIP } from 'node:net';
import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { Client, connectivityState, Metadata, type ServiceError } from '@grpc/grpc-js';
import { type Credentials, secure, type Tls } from './credentials.js';
import { ABORTED, Failure, noResponse, ofStatus } from './failure.js';
import { buffer } from './values.js';

export type Method<I extends DescMessage, O extends DescMessage> = DescMethod & { input: I; output: O };

/** Where an attempt goes, and what can end it. */
export interface Target {
  readonly address: string;
  readonly signal: AbortSignal | undefined;
}

/** The responses of one call. */
export interface Stream<O extends DescMessage> {
  /** The next message and its size. Throws a `Failure`, also at the end, and if none arrives in time. */
  receive(limitMs: number): Promise<[MessageShape<O>, number]>;
  cancel(): void;
}

/** A wait that can be ended early. */
export interface Sleep {
  readonly ended: Promise<void>;
  wake(): void;
}

const OPTIONS = {
  // The API keeps its responses far below this.
  'grpc.max_receive_message_length': 32 << 20,
  // During a call, pings find a node that has frozen or whose network is cut.
  'grpc.keepalive_time_ms': 3000,
  'grpc.keepalive_timeout_ms': 3000,
  // By default, gRPC ignores a node that has returned for up to two minutes.
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1000,
  // By default, gRPC keeps trying the old address of a name for 30 s.
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  // Otherwise clients with different tokens would share a connection.
  'grpc.use_local_subchannel_pool': 1,
};
const CONNECT_MAX_MS = 5000;
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1)$/i;

const same = (bytes: Buffer) => bytes;
const pathOf = (method: DescMethod) => `/${method.parent.typeName}/${method.name}`;
const hostOf = (address: string) => address.replace(/^\[|\]?:\d+$/g, '');
const stateOf = (channel: Client) => channel.getChannel().getConnectivityState(false);

export class Transport {
  readonly #tls: Tls;
  readonly #headers = new Metadata();
  readonly #channels = new Map<string, Client>();
  /** They are closed after their last call, because the pings of a closed channel fail. */
  readonly #retired = new Set<Client>();
  /** How to cancel each call or wait, and its channel. Closing a channel does not end its calls at once. */
  readonly #running = new Map<() => void, Client | undefined>();
  /** The channels for which `#limitConnecting` has a timer. */
  readonly #limited = new WeakSet<Client>();
  #isClosed = false;

  constructor(credentials: Credentials | undefined) {
    const { tls, token } = secure(credentials);
    this.#tls = tls;
    if (token) this.#headers.set('authorization', `Bearer ${token}`);
  }

  /** One attempt in a request of its own. Throws a `Failure`. */
  async call<I extends DescMessage, O extends DescMessage>(
    target: Target,
    method: Method<I, O>,
    bytes: Buffer,
    limitMs: number,
  ): Promise<MessageShape<O>> {
    const channel = this.#channel(target);
    const response = await new Promise<Buffer>((resolve, reject) => {
      const options = { deadline: Date.now() + limitMs };
      const call = channel.makeUnaryRequest(pathOf(method), same, same, bytes, this.#headers, options, (error, reply) => {
        release();
        if (error) reject(this.#failure(target, error));
        else resolve(reply ?? Buffer.alloc(0));
      });
      const release = this.track(target, call, channel);
    });
    return fromBinary(method.output, response);
  }

  /** Begins a call with many responses. Throws a `Failure`. */
  open<I extends DescMessage, O extends DescMessage>(
    target: Target,
    method: Method<I, O>,
    request: MessageInitShape<I> | Buffer,
    limitMs = Infinity,
  ): Stream<O> {
    const bytes = Buffer.isBuffer(request) ? request : encode(method.input, request);
    const [channel, options] = [this.#channel(target), { deadline: Date.now() + limitMs }];
    const call = channel.makeServerStreamRequest(pathOf(method), same, same, bytes, this.#headers, options);
    // Without a listener, the error of a cancelled call would end the process.
    call.on('error', () => undefined);
    const release = this.track(target, call, channel);
    const messages = call[Symbol.asyncIterator]() as AsyncIterator<Buffer>;
    const cancel = () => {
      release();
      call.cancel();
    };
    const receive = async (limitMs: number): Promise<[MessageShape<O>, number]> => {
      let timer: NodeJS.Timeout | undefined;
      const next = await new Promise<IteratorResult<Buffer>>((resolve, reject) => {
        const silence = `no response from ${target.address} within ${Math.round(limitMs)} ms`;
        timer = setTimeout(() => {
          reject(noResponse(silence, true));
        }, limitMs);
        messages.next().then(resolve, (error: unknown) => {
          reject(this.#failure(target, error as ServiceError));
        });
      }).finally(() => {
        clearTimeout(timer);
      });
      const stopped = this.stopped(target.signal);
      if (stopped) throw stopped;
      if (next.done) throw noResponse(`the stream from ${target.address} has ended early`);
      return [fromBinary(method.output, next.value), next.value.length];
    };
    return { receive, cancel };
  }

  /** Waits for at least `ms`, unless it is woken, the signal aborts or the client is closed. */
  sleep(target: Target, ms: number): Sleep {
    let wake = (): void => undefined;
    if (this.stopped(target.signal)) return { ended: Promise.resolve(), wake };
    const ended = new Promise<void>((resolve) => {
      wake = () => {
        clearTimeout(timer);
        release();
        resolve();
      };
      // Timers count whole milliseconds, and so can be one early.
      const timer = setTimeout(wake, Math.max(Math.ceil(ms), 0) + 1);
      const release = this.track(target, { cancel: wake });
    });
    return { ended, wake };
  }

  /** Why no further attempt may be made, if that is so. */
  stopped(signal: AbortSignal | undefined, mayBeApplied = false): Failure | undefined {
    if (signal?.aborted) {
      return Object.assign(new Failure(ABORTED, 'the call was aborted', mayBeApplied), { cause: signal.reason as unknown });
    }
    return this.#isClosed ? new Failure('CLOSED', 'the client is closed: create a new one', mayBeApplied) : undefined;
  }

  /** Further calls to a name get a new channel. Running calls go on. */
  retire(address: string): void {
    const channel = this.#channels.get(address);
    if (!channel || isIP(hostOf(address))) return;
    this.#channels.delete(address);
    this.#retired.add(channel);
    this.#closeIfUnused(channel);
  }

  close(): void {
    this.#isClosed = true;
    for (const cancel of this.#running.keys()) cancel();
    for (const channel of [...this.#channels.values(), ...this.#retired]) channel.close();
    this.#retired.clear();
  }

  #closeIfUnused(channel: Client): void {
    if (!this.#retired.has(channel) || [...this.#running.values()].includes(channel)) return;
    this.#retired.delete(channel);
    channel.close();
  }

  #channel({ address, signal }: Target): Client {
    const stopped = this.stopped(signal);
    if (stopped) throw stopped;
    const channel = this.#channels.get(address) ?? connect(address, this.#tls);
    this.#channels.set(address, channel);
    if (stateOf(channel) !== connectivityState.READY) this.#limitConnecting(address, channel);
    return channel;
  }

  /** grpc-js waits for a silent address as long as the kernel does, and meanwhile does not look its name up again. */
  #limitConnecting(address: string, channel: Client): void {
    if (this.#limited.has(channel) || isIP(hostOf(address))) return;
    this.#limited.add(channel);
    const isConnecting = () => stateOf(channel) === connectivityState.CONNECTING;
    const end = () => {
      this.#limited.delete(channel);
      if (!isConnecting()) return;
      if (!this.#retired.delete(channel)) this.#channels.delete(address);
      // The calls that wait for it fail, and are retried.
      channel.close();
    };
    setTimeout(() => {
      // The state includes the lookup. Waiting for another one keeps a slow name server from using up the limit.
      if (isConnecting()) lookup(hostOf(address), end);
      else end();
    }, CONNECT_MAX_MS).unref();
  }

  /** Lets the signal and `close` cancel a call, until the returned function is called. */
  track({ signal }: Target, call: { cancel(): void }, channel?: Client): () => void {
    const cancel = () => {
      call.cancel();
    };
    this.#running.set(cancel, channel);
    signal?.addEventListener('abort', cancel);
    return () => {
      this.#running.delete(cancel);
      signal?.removeEventListener('abort', cancel);
      if (channel) this.#closeIfUnused(channel);
    };
  }

  #failure({ address, signal }: Target, error: ServiceError): Failure {
    return this.stopped(signal, true) ?? ofStatus(address, error);
  }
}

function connect(address: string, tls: Tls): Client {
  const host = hostOf(address);
  return new Client(address, tls(host), {
    ...OPTIONS,
    // grpc-js always sends a server name. TLS forbids an IP address there, and Node.js 26 enforces that.
    ...(isIP(host) ? { 'grpc.ssl_target_name_override': 'isotherm.invalid' } : {}),
    // The proxy of https_proxy would take such an address for one of its own machine.
    'grpc.enable_http_proxy': LOOPBACK.test(host) ? 0 : 1,
  });
}

export function encode<I extends DescMessage>(schema: I, request: MessageInitShape<I>): Buffer {
  return buffer(toBinary(schema, create(schema, request)));
}
