// Keeps the history that a slow consumer of a scan or a snapshot still needs.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Attempts } from './attempts.js';
import { UnavailableError } from './errors.js';
import { Kv } from './stubs/isotherm/v1/kv_pb.js';

/** Half of the shortest retention. A read that ends sooner needs no hold. */
export const UNPROTECTED_MAX_MS = 500;
// A consumer that has stopped must not fill the disks. The Rust client has the same limit.
const IDLE_MAX_MS = 600_000;
const RENEWAL_TIMEOUT_MS = 20_000;
const RELEASE_TIMEOUT_MS = 1000;

/**
 * It is renewed in the background, because a program can spend more than its lifetime on one page.
 * Its failures are not reported: if history is missing, the node refuses the read that needs it.
 */
export class Hold {
  #renewal: AbortController | undefined;
  #until = 0;

  constructor(private readonly read: Attempts) {}

  get isActive(): boolean {
    return this.#renewal !== undefined && performance.now() < this.#until && !this.read.signal?.aborted;
  }

  /** Protects the timestamp of the read for another `IDLE_MAX_MS`. */
  keep(at: bigint): void {
    if (!this.isActive) {
      this.release();
      this.#renewal = new AbortController();
      this.#renew(at, this.#renewal.signal).catch(() => undefined);
    }
    this.#until = performance.now() + IDLE_MAX_MS;
  }

  release(): void {
    this.#renewal?.abort();
    this.#renewal = undefined;
  }

  async #renew(at: bigint, signal: AbortSignal): Promise<void> {
    const { session } = this.read;
    let [holdId, pauseMs] = [0n, UNPROTECTED_MAX_MS];
    while ((await sleep(pauseMs, true, { signal, ref: false }).catch(() => false)) && this.isActive) {
      try {
        const held = await session.attempts({ timeoutMs: RENEWAL_TIMEOUT_MS }).read(Kv.method.hold, { holdId, at });
        [holdId, pauseMs] = [held.holdId, Number(held.lifetimeMs) / 3];
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        pauseMs = UNPROTECTED_MAX_MS;
      }
    }
    if (holdId) await session.attempts({ timeoutMs: RELEASE_TIMEOUT_MS }).send(Kv.method.release, { holdId });
  }
}
