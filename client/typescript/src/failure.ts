// What a failed attempt says: whether it may have been applied, and whether another can succeed.

import { fromBinary } from '@bufbuild/protobuf';
import { anyUnpack, durationMs } from '@bufbuild/protobuf/wkt';
import { type ServiceError, status } from '@grpc/grpc-js';
import {
  AccessDeniedError,
  type IsothermError,
  NotAppliedError,
  OutcomeUnknownError,
  SnapshotTooOldError,
  UnavailableError,
} from './errors.js';
import { ErrorInfoSchema, RetryInfoSchema } from './stubs/google/rpc/error_details_pb.js';
import { StatusSchema } from './stubs/google/rpc/status_pb.js';
import { Applied, Reason, type TransactOutcome, type TransactResponse, type WriteFailure } from './stubs/isotherm/v1/kv_pb.js';

const TEMPORARY = new Set(['BUSY', 'NO_QUORUM', 'UNREACHABLE', 'OUTCOME_UNKNOWN', 'NOT_READ', 'NO_RESPONSE']);
// A node reports an unknown outcome when its own time for the write has run out.
const OVERLOAD = new Set(['BUSY', 'OUTCOME_UNKNOWN']);
// If the gRPC server of a node notices the deadline before the client does, it cancels the call.
const TIMEOUTS = new Set([status.DEADLINE_EXCEEDED, status.CANCELLED]);
export const EXPIRED = 'REQUEST_EXPIRED';
export const ABORTED = 'ABORTED';
// These have no ErrorInfo, but mean that the request was refused before it was executed.
const REFUSALS = new Set([status.UNAUTHENTICATED, status.PERMISSION_DENIED, status.UNIMPLEMENTED]);
// A server that is no node can cause these.
const DOUBTS = new Set(['NO_RESPONSE', ...[...REFUSALS].map((code) => status[code])]);

/** One attempt has failed. `mayBeApplied` is about this attempt alone. */
export class Failure extends Error {
  isFromStranger = false;
  sqlstate: string | undefined;

  constructor(
    readonly reason: string,
    message: string,
    readonly mayBeApplied = false,
    readonly pauseMs = 0,
    readonly isTimeout = false,
  ) {
    super(message);
  }

  get isTemporary(): boolean {
    return TEMPORARY.has(this.reason) || this.isFromStranger;
  }

  /** A timeout does not, because a busy node or a slow lookup causes it too. Pings find a dead address. */
  get suggestsWrongAddress(): boolean {
    return DOUBTS.has(this.reason) && !this.isTimeout;
  }

  /** Only then does a retry need a token, so that a dead node or range does not drain the budget. */
  get suggestsOverload(): boolean {
    return this.isTimeout || OVERLOAD.has(this.reason);
  }

  copy(): Failure {
    return new Failure(this.reason, this.message, this.mayBeApplied, this.pauseMs, this.isTimeout);
  }

  /** The error for the program. `unknown`: this attempt of a write, or an earlier one, may have been applied. */
  error(unknown = false): IsothermError {
    return Object.assign(this.#error(unknown), this.sqlstate ? { sqlstate: this.sqlstate } : {});
  }

  #error(unknown: boolean): IsothermError {
    const { message, reason, cause } = this;
    const options = cause === undefined ? undefined : { cause };
    if (unknown) {
      // The message of a refusal can say that nothing was written.
      const scope = this.mayBeApplied ? '' : 'an earlier attempt has no result, and only the last was refused: ';
      return new OutcomeUnknownError(`the write may have been applied: ${scope}${message}`, reason, options);
    }
    if (this.isTemporary || reason === EXPIRED) return new UnavailableError(message, reason);
    if (reason === 'UNAUTHENTICATED' || reason === 'PERMISSION_DENIED') return new AccessDeniedError(message, reason);
    if (reason === 'SNAPSHOT_TOO_OLD') return new SnapshotTooOldError(message, reason);
    return new NotAppliedError(message, reason, options);
  }
}

/** Throws what was caught again, unless it is a `Failure`. */
export function caught(error: unknown): Failure {
  if (error instanceof Failure) return error;
  throw error;
}

export function noResponse(message: string, isTimeout = false): Failure {
  return new Failure('NO_RESPONSE', message, true, 0, isTimeout);
}

export function ofStatus(address: string, error: ServiceError): Failure {
  if (error.code === status.UNIMPLEMENTED) {
    const advice = 'give the addresses of nodes, not of meta members, or upgrade the node';
    return new Failure('UNIMPLEMENTED', `${address} lacks this call: ${advice}`);
  }
  const message = error.details || status[error.code];
  if (REFUSALS.has(error.code)) return new Failure(status[error.code], message);
  const { info, retry } = detailsOf(error);
  if (info?.domain !== 'isotherm.v1') {
    return noResponse(`no response from ${address}: ${message}`, TIMEOUTS.has(error.code));
  }
  // For an expired request, "unknown" refers to earlier attempts, which the caller knows better.
  const mayBeApplied = info.metadata.applied !== 'no' && info.reason !== EXPIRED;
  const failure = new Failure(info.reason, message, mayBeApplied, retry?.retryDelay ? durationMs(retry.retryDelay) : 0);
  failure.sqlstate = info.metadata.sqlstate;
  return failure;
}

function detailsOf(error: ServiceError) {
  const [bytes] = error.metadata.get('grpc-status-details-bin');
  try {
    const { details } = fromBinary(StatusSchema, Buffer.from(bytes ?? ''));
    return {
      info: details.map((detail) => anyUnpack(detail, ErrorInfoSchema)).find(Boolean),
      retry: details.map((detail) => anyUnpack(detail, RetryInfoSchema)).find(Boolean),
    };
  } catch {
    // Details in another format say as little as none.
    return {};
  }
}

/** The failure of one write in a batch or a transaction. */
export function ofWrite(failure: WriteFailure): Failure {
  const reason = failure.reason in Reason ? Reason[failure.reason] : 'UNSPECIFIED';
  const mayBeApplied = failure.applied !== Applied.NO && reason !== EXPIRED;
  return new Failure(reason, failure.message || reason, mayBeApplied, failure.retryAfterMs);
}

/** What became of one transaction among several. */
export function ofOutcome({ kind }: TransactOutcome): TransactResponse | Failure {
  if (kind.case === 'response') return kind.value;
  return kind.value ? ofWrite(kind.value) : new Failure('UNSPECIFIED', 'an outcome of an unknown kind', true);
}
