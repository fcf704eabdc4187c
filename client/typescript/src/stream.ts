// Streams that continue at another node when they break.

import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import type { Attempts } from './attempts.js';
import { caught, type Failure } from './failure.js';
import type { Method, Stream } from './transport.js';

/** The most that a query or a watch collects before it returns, as in the Rust client. */
export const COLLECTED_BYTES_MAX = 256 << 20;

/**
 * `begin` is called for each attempt. It drops what is incomplete, and returns the request for the rest.
 *
 * The time limit runs from the start until `madeProgress`, and again from the next trouble. In between, the stream may
 * be silent for `silenceMs`.
 */
export class ResumingStream<I extends DescMessage, O extends DescMessage> {
  private stream: Stream<O> | undefined;
  private isHealthy = false;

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
      try {
        this.stream ??= attempts.session.transport.open(attempts, this.method, this.begin());
        return await this.stream.receive(this.isHealthy ? silenceMs : Math.min(silenceMs, attempts.leftMs()));
      } catch (error) {
        await this.retry(caught(error));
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
    this.isHealthy = true;
  }

  cancel(): void {
    this.stream?.cancel();
    this.stream = undefined;
  }
}
