// Finds the options that a call would ignore. In plain JavaScript, no compiler does.

import type * as Options from './options.js';
import { kindOf } from './values.js';
import { warn } from './warnings.js';

type Name = keyof (Options.ClientOptions &
  Options.Expiry &
  Options.Bounds &
  Options.TransactOptions &
  Options.ExecuteOptions &
  Options.ScanOptions &
  Options.WatchOptions);

/** Something that a program can ask of a write, under the names that Python, Redis and other stores have for it. */
interface Intent {
  names: RegExp;
  advice: string;
}

const EXPIRY: Intent = {
  names: /^(p?ttl.*|expir.*|[ep]x(at)?|keep_?ttl|max_?age|time_?to_?live)$/i,
  advice: 'give each write ttlMs, in milliseconds',
};
const BOUND: Intent = { names: /^((min|max)(imum|_?value)?|limit)$/i, advice: 'use add, with min and max' };
const CONDITION: Intent = {
  names: /^([nx]x|gt|lt|(only_?)?if.*|condition|expected|overwrite)$/i,
  advice: 'use compareAndSet, or transact with a check',
};

const CALL: Name[] = ['timeoutMs', 'signal'];
const READ: Name[] = [...CALL, 'at'];
const SETS = [EXPIRY, CONDITION];
const COUNTS = [...SETS, BOUND];

type Rule = [known: Name[], refused?: Intent[]];
const RULES = {
  Client: [['credentials', 'timeoutMs', 'attemptTimeoutMs']],
  get: [READ],
  getMany: [READ],
  timestamp: [CALL],
  ttlMs: [CALL],
  scan: [[...READ, 'start', 'end', 'limit', 'reverse', 'keysOnly']],
  query: [READ],
  watchQuery: [CALL],
  watch: [[...CALL, 'after', 'snapshot', 'until', 'previous', 'coalesce', 'keysOnly']],
  put: [[...CALL, 'ttlMs'], SETS],
  compareAndSet: [[...CALL, 'ttlMs'], SETS],
  increment: [[...CALL, 'ttlMs'], COUNTS],
  add: [[...CALL, 'ttlMs', 'min', 'max'], COUNTS],
  delete: [CALL, [CONDITION]],
  expire: [CALL, [CONDITION]],
  persist: [CALL, [CONDITION]],
  batch: [CALL, COUNTS],
  transact: [[...CALL, 'results'], COUNTS],
  transactMany: [[...CALL, 'results'], COUNTS],
  transaction: [CALL, COUNTS],
  insert: [CALL],
  execute: [[...CALL, 'inParts']],
  executeBlock: [CALL],
  'op.put': [['ttlMs'], SETS],
  'op.compareAndSet': [['ttlMs'], SETS],
  'op.increment': [['ttlMs'], COUNTS],
  'op.add': [['ttlMs', 'min', 'max'], COUNTS],
} satisfies Record<string, Rule>;

export type Call = keyof typeof RULES;

/** Throws if a write would not be the one that was meant. Otherwise it only warns, because such a program works. */
export function checkOptions(call: Call, options: unknown): void {
  const [known, refused = []]: [string[], Intent[]?] = RULES[call];
  if (typeof options !== 'object') {
    const mistake = `the options of ${call} must be an object, not a ${kindOf(options)}`;
    // As in put(key, value, 60) and put(key, value, 'EX', 60). But `isTemporary && { ttlMs }` can be false.
    if (options && known.includes('ttlMs')) throw new TypeError(`${mistake}: it takes ${known.join(', ')}`);
    if (options) warn('IsothermOptionWarning', 'unknown_option', mistake);
    return;
  }
  for (const [name, value] of Object.entries(options ?? {})) {
    if (value === undefined || value === null || known.includes(name)) continue;
    const intent = refused.find(({ names }) => names.test(name));
    if (intent) throw new TypeError(`${call} has no option ${name}: ${intent.advice}`);
    warn('IsothermOptionWarning', 'unknown_option', `${call} ignores the option ${name}: it takes ${known.join(', ')}`);
  }
}
