export { Client } from './client.js';
export { type Credentials, credentialsFromDir } from './credentials.js';
export {
  AccessDeniedError,
  FORGOTTEN,
  GuardFailedError,
  IncompleteBatchError,
  IsothermError,
  NotAppliedError,
  OutcomeUnknownError,
  SnapshotTooOldError,
  UnavailableError,
} from './errors.js';
export type { Executed, Statement } from './execute.js';
export type { RowOutcome } from './insert.js';
export { Decimal } from './json.js';
export * as op from './op.js';
export type { Operation, Write } from './op.js';
export type * from './options.js';
export type { Entry } from './reads.js';
export type { Parameter, QueryResult, QueryWarning, SqlValue } from './sql.js';
export type { Transaction } from './transaction.js';
export type { Integer, Key, Value } from './values.js';
export type { Change, Changes } from './watch.js';
export type { BatchResults, Committed } from './writes.js';
