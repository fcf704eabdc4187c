// Executes the calls of client/tests with the installed package. client/tests/driver.py describes the requests.
// They have the names and the seconds of Python.

import { createInterface } from 'node:readline';
import * as iso from 'isotherm-client';

type Fields = Record<string, unknown>;
type Step = [name: string, args: unknown[], options: Fields];
interface Request {
  id: bigint;
  target: bigint;
  call: string;
  args: unknown[];
  options: Fields;
}

const targets = new Map<bigint, unknown>();
const aborts = new Map<bigint, AbortController>();
const halted = new Set<unknown>();

const camel = (name: string) => name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
const snake = (name: string) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
const milliseconds = (seconds: unknown) => Math.round(Number(seconds) * 1000);

function optionsOf(options: Fields): Fields {
  const converted = Object.entries(options).map(([name, value]) =>
    /ttl|timeout/.test(name) ? [`${camel(name)}Ms`, milliseconds(value)] : [camel(name), value],
  );
  return Object.fromEntries(converted) as Fields;
}

function invoke(target: unknown, [name, given, options]: Step): unknown {
  let args = given;
  if (name === 'expire') args = [given[0], milliseconds(given[1])];
  if (name === 'compare_and_set') args = given.map((value) => value ?? undefined);
  if (name === 'increment') args = [given[0], given[1]];
  if (name.endsWith('query') || name === 'execute') args = [given[0], given.slice(1)];
  const method = (target as Fields)[name === 'ttl' ? 'ttlMs' : camel(name)] as (...all: unknown[]) => unknown;
  return method.call(target, ...args, optionsOf(options));
}

function untag(_: string, value: unknown): unknown {
  const [[tag, content] = []] = typeof value === 'object' && value ? Object.entries(value as Fields) : [];
  if (tag === '$int') return BigInt(content as string);
  if (tag === '$decimal') return new iso.Decimal(content as string);
  if (tag === '$float') return Number(content);
  if (tag === '$bytes') return Buffer.from(content as string, 'hex');
  if (tag === '$time') return new Date(content as string);
  return tag === '$op' ? invoke(iso.op, content as Step) : value;
}

function kindsOf(error: Error): string[] {
  if (error.name === 'AbortError') return ['Cancelled'];
  if ([TypeError, RangeError, SyntaxError].some((kind) => error instanceof kind)) return ['BadArgument'];
  return Object.entries(iso)
    .filter(([name, kind]) => name.endsWith('Error') && error instanceof (kind as typeof iso.IsothermError))
    .map(([name]) => name);
}

function plain(value: unknown): unknown {
  if (value === iso.FORGOTTEN) return 'FORGOTTEN';
  if (typeof value === 'bigint' || Number.isInteger(value)) return { $int: String(value) };
  // A number of JSON whose digits are exact.
  if (typeof value === 'number' || value instanceof iso.Decimal) return { $decimal: value.toString() };
  if (Buffer.isBuffer(value)) return { $bytes: value.toString('hex') };
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || !value) return value ?? null;
  const fields = Object.fromEntries(Object.entries(value).map(([name, field]) => [snake(name), plain(field)]));
  return value instanceof Error ? { ...fields, kinds: kindsOf(value), message: value.message } : fields;
}

async function take(iterator: AsyncGenerator, count: bigint | null, leave: boolean): Promise<unknown[]> {
  const items = [];
  // A break ends an iterator, unless the loop cannot see its `return`.
  for await (const item of leave ? iterator : { [Symbol.asyncIterator]: () => ({ next: () => iterator.next() }) }) {
    items.push(item);
    if (BigInt(items.length) === count) break;
  }
  return items;
}

function transaction(client: iso.Client, steps: Step[], options: Fields): Promise<unknown[][]> {
  const runs: unknown[][] = [];
  return client.transaction(async (txn) => {
    const read: unknown[] = [];
    runs.push(read);
    for (const step of steps) {
      const [name, args] = step;
      if (name === 'fail') throw new Error('the function has failed');
      if (name === 'copy') txn.put(args[1] as string, (await txn.get(args[0] as string)) ?? '');
      else if (name.startsWith('get')) read.push(await invoke(txn, step));
      else if (name !== 'once') invoke(txn, step);
      else if (runs.length === 1) await client.transact(args as iso.Operation[]);
    }
    return runs;
  }, optionsOf(options));
}

async function count(client: iso.Client, method: 'increment' | 'add', key: iso.Key) {
  const counts = { acknowledged: 0, unknown: 0, notApplied: 0 };
  while (!halted.has(client)) {
    try {
      await client[method](key, 1);
      counts.acknowledged += 1;
    } catch (error) {
      if (error instanceof iso.OutcomeUnknownError) counts.unknown += 1;
      else if (error instanceof iso.NotAppliedError) counts.notApplied += 1;
      else throw error;
    }
  }
  return counts;
}

async function together(client: iso.Client, steps: Step[]): Promise<unknown[]> {
  const ended: unknown[] = [];
  const one = async ([name, args, { cancel_timeout: after, ...options }]: Step, position: number) => {
    const signal = after ? AbortSignal.timeout(milliseconds(after)) : undefined;
    try {
      ended.push([position, await invoke(client, [name, args, { ...options, signal }])]);
    } catch (error) {
      ended.push([position, signal?.aborted ? 'cancelled' : error]);
    }
  };
  await Promise.all(steps.map(one));
  return ended;
}

async function execute({ id, target, call, args, options }: Request): Promise<unknown> {
  const client = targets.get(target) as iso.Client;
  // The signal of an iterator is that of the call that made it.
  const abort = (call === 'take' ? aborts.get(target) : undefined) ?? new AbortController();
  aborts.set(id, abort);
  const { signal } = abort;
  switch (call) {
    case 'connect': {
      const { certs, ...others } = options;
      const credentials = certs ? iso.credentialsFromDir(certs as string) : undefined;
      return new iso.Client(args[0] as string[], { ...optionsOf(others), credentials });
    }
    case 'cancel':
      aborts.get(target)?.abort();
      return true;
    case 'take':
      return take(targets.get(target) as AsyncGenerator, args[0] as bigint | null, args[1] as boolean);
    case 'halt':
      return halted.add(client).size;
    case 'transaction':
      return transaction(client, args as Step[], { ...options, signal });
    case 'together':
      return together(client, args as Step[]);
    case 'count':
      return count(client, args[0] as 'add', args[1] as iso.Key);
    default:
      return await invoke(client, [call, args, { ...options, signal }]);
  }
}

async function answer(line: string): Promise<void> {
  const { id } = JSON.parse(line) as { id: unknown };
  let reply: Fields;
  try {
    const request = JSON.parse(line, untag) as Request;
    const value = await execute(request);
    if (['connect', 'scan', 'watch', 'watch_query'].includes(request.call)) {
      targets.set(request.id, value);
      reply = { handle: true };
    } else if (request.call === 'ttl' && typeof value === 'number') {
      reply = { value: { $float: String(value / 1000) } };
    } else {
      reply = { value: plain(value) };
    }
  } catch (error) {
    reply = { error: plain(error) };
  }
  console.log(JSON.stringify({ id, ...reply }));
}

for await (const line of createInterface({ input: process.stdin })) void answer(line);
