/** The result of an operation that was executed, if the cluster cannot return the real one. */
export const FORGOTTEN = Symbol('FORGOTTEN');

/** A call has failed. `reason` is a name such as `TOO_LARGE`. */
export class IsothermError extends Error {
  /** PostgreSQL's code for an error of a SQL statement, such as `23505`. */
  declare readonly sqlstate?: string;

  constructor(
    message: string,
    readonly reason: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
    this.name = new.target.name;
  }
}

/** The call has changed nothing, and never will. */
export class NotAppliedError extends IsothermError {
  // Keeps TypeScript from taking the two kinds of errors for one type.
  readonly applied = 'no';
}

/** The time limit has passed while the cluster was unreachable or busy. A later call can succeed. */
export class UnavailableError extends NotAppliedError {}

/** The cluster does not know the token, or the user lacks a right. */
export class AccessDeniedError extends NotAppliedError {}

/** The cluster no longer has the history that the read or the watch needs. */
export class SnapshotTooOldError extends NotAppliedError {}

/** The guard at `position`, counted from 0, has cancelled its transaction. */
export class GuardFailedError extends NotAppliedError {
  /** The value of its key: `undefined` if that was absent, and `FORGOTTEN` if the cluster cannot say it exactly. */
  seen: Buffer | undefined | typeof FORGOTTEN = FORGOTTEN;

  constructor(
    message: string,
    reason: string,
    readonly position: number,
  ) {
    super(message, reason);
  }
}

/** The write may have been applied, or still may be. Calling the method again is another write. */
export class OutcomeUnknownError extends IsothermError {
  readonly applied = 'unknown';
}

/** A part of a batch was or may have been applied. `outcomes` has the result or the error of each write. */
export class IncompleteBatchError extends OutcomeUnknownError {
  constructor(
    message: string,
    reason: string,
    readonly outcomes: unknown[],
  ) {
    super(message, reason);
  }
}
