// Repeats writes so that each takes effect once. The top of kv.proto has the rules.

import { randomBytes } from 'node:crypto';
import type { Attempts } from './attempts.js';
import type { IsothermError } from './errors.js';
import { ABORTED, caught, EXPIRED, Failure } from './failure.js';
import { Kv } from './stubs/isotherm/v1/kv_pb.js';

export interface Identity {
  requestId: Uint8Array;
  requestSince: bigint;
}

interface Delivery<W, T> {
  write: W;
  position: number;
  result?: T;
  failure?: Failure;
  /** It may have been applied. Only a result settles that: a later refusal says nothing about it. */
  isUnknown: boolean;
}

/**
 * The result or the error of each write. `send` makes one attempt for some of them. Writes that have their own
 * identities get them by `name` instead, and are repeated regardless of each other.
 */
export async function deliver<W, T extends object>(
  attempts: Attempts,
  writes: W[],
  send: (writes: W[], identity: Identity) => Promise<(T | Failure)[]>,
  name?: (write: W, identity: Identity) => void,
): Promise<(T | IsothermError)[]> {
  const all = writes.map((write, position): Delivery<W, T> => ({ write, position, isUnknown: false }));
  let [sent, open] = [all, all];
  const identity = { requestId: randomBytes(16), requestSince: 0n };
  const isUnknown = () => open.some((one) => one.isUnknown);
  for (;;) {
    let isSent = false;
    let outcomes: (T | Failure)[];
    try {
      // With another timestamp or id, a write that was applied could be applied again.
      const fresh = name || !isUnknown() ? open.filter((one) => !one.isUnknown) : [];
      if (fresh.length > 0) {
        if (open.length < sent.length) [sent, identity.requestId] = [open, randomBytes(16)];
        const renew = fresh.some((one) => one.failure && !one.failure.suggestsOverload);
        identity.requestSince = await timestamp(attempts, renew);
      }
      if (name) for (const one of fresh) name(one.write, ownIdentity(identity, one.position));
      isSent = true;
      outcomes = await send(
        sent.map((one) => one.write),
        identity,
      );
    } catch (error) {
      outcomes = sent.map(() => caught(error));
    }
    for (const [at, one] of sent.entries()) {
      const outcome = outcomes[at];
      if (outcome instanceof Failure) {
        one.failure = outcome;
        one.isUnknown ||= isSent && outcome.mayBeApplied;
      } else {
        one.result ??= outcome;
      }
    }
    open = sent.filter((one) => !one.result);
    if (open.length === 0) attempts.noteSuccess();
    const canRestart = !isUnknown();
    if (canRestart && open.length === all.length && open[0]?.failure?.reason === ABORTED) attempts.signal?.throwIfAborted();
    const passing = open.filter(
      (one) => one.failure?.isTemporary === true || (one.failure?.reason === EXPIRED && (name ? !one.isUnknown : canRestart)),
    );
    if (name) [sent, open] = [passing, passing];
    const cause = (passing.find((one) => one.failure?.suggestsOverload) ?? passing[0])?.failure;
    if (!cause || !(await attempts.again(cause))) {
      return all.map((one) => one.result ?? caught(one.failure).error(one.isUnknown));
    }
  }
}

function ownIdentity({ requestId, requestSince }: Identity, position: number): Identity {
  const own = Buffer.from(requestId);
  own.writeUInt32BE(position, 12);
  return { requestId: own, requestSince };
}

async function timestamp(attempts: Attempts, renew: boolean): Promise<bigint> {
  const recent = renew ? undefined : attempts.session.recentTimestamp();
  if (recent !== undefined) return recent;
  const askedAt = Date.now();
  const { ts } = await attempts.send(Kv.method.timestamp, {});
  attempts.session.noteTimestamp(ts, askedAt);
  return ts;
}
