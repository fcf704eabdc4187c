// Streams that continue at another node when they break.

import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { caught, type Failure } from './failure.js';
import type { Method, Stream } from './transport.js';

/** The most that a query or a watch collects before it returns, as in the Rust client. */
export const COLLECTED_BYTES_MAX = 256 << 20;
// Once these have begun, they wait for changes, and a program aborts them although nothing is wrong.
const ENDLESS = ['Watch', 'WatchQuery'];

/**
 * `begin` is called for each attempt. It drops what is incomplete, and returns the request for the rest.
 *
 * The time limit runs from the start until `madeProgress`, and again from the next trouble. In between, the stream may
 * be silent for `silenceMs`.
 */
export class ResumingStream<I extends DescMessage, O extends DescMessage> {
  private stream: Stream<O> | undefined;
  private isHealthy = false;
  private waitsSince = 0;

  constructor(
    private readonly attempts: Attempts,
    private readonly method: Method<I, O>,
    private readonly begin: () => MessageInitShape<I>,
    private readonly silenceMs: number,
  ) {
    // An iterator may be created long before it is used.
    attempts.restart();
  }

  /** A message and its size. The caller knows the last message, so an end of the stream is a break. */
  async next(): Promise<[MessageShape<O>, number]> {
    const { attempts, silenceMs } = this;
    for (;;) {
      const wasAborted = attempts.signal?.aborted;
      if (!this.stream) {
        this.waitsSince = performance.now();
        attempts.followName();
      }
      try {
        this.stream ??= attempts.session.transport.open(attempts, this.method, this.begin());
        return await this.stream.receive(this.isHealthy ? silenceMs : Math.min(silenceMs, attempts.leftMs()));
      } catch (error) {
        const isIdle = this.isHealthy && ENDLESS.includes(this.method.name);
        if (attempts.signal?.aborted && !wasAborted && !isIdle) attempts.noteAborted(this.method, this.waitsSince);
        const failure = caught(error);
        attempts.noteFailure(this.method, failure);
        await this.retry(failure);
      }
    }
  }

  /** Gives up the current attempt. Throws the error for the program if no other can follow. */
  async retry(failure: Failure): Promise<void> {
    this.cancel();
    if (this.isHealthy) this.attempts.restart();
    this.isHealthy = false;
    await this.attempts.retryRead(failure);
  }

  madeProgress(): void {
    this.attempts.noteAnswer(this.method);
    if (!this.isHealthy) this.attempts.noteSuccess();
    this.isHealthy = true;
    this.waitsSince = performance.now();
  }

  cancel(): void {
    this.stream?.cancel();
    this.stream = undefined;
  }
}
