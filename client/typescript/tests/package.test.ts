// What only the TypeScript package has. client/tests/test_typescript.py runs this, and gives it a cluster.

import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Client, Decimal, FORGOTTEN, op, type Transaction } from 'isotherm-client';

const db = new Client(process.env.ADDRESSES ?? '');

await test('CommonJS can load the package', () => {
  assert.equal((createRequire(import.meta.url)('isotherm-client') as { Client: unknown }).Client, Client);
});

await test('a number of JSON is a number only if it keeps its digits', async () => {
  await db.put('ts/json', '[0.1, 5, 9007199254740993, 0.10000000000000000001, 1e400]');
  const expected = [0.1, 5, 9007199254740993n, new Decimal('0.10000000000000000001'), new Decimal('1e400')];
  assert.deepEqual(await db.getJson('ts/json'), expected);
});

await test('any record is read back as it was written', async () => {
  const record: unknown = JSON.parse('{"__proto__": {"admin": true}, "isLosslessNumber": true}');
  await db.put('ts/record', record as object);
  assert.deepEqual(await db.getJson('ts/record'), record);
});

await test('a decimal is never rounded silently', async () => {
  const [record] = (await db.query('SELECT 1e30 + $1 AS n', [0.1])).records();
  const sum = record?.n;
  assert.ok(sum instanceof Decimal);
  assert.equal(sum.times(2n).toString(), '2000000000000000000000000000000.2');
  assert.throws(() => Number(sum));
  assert.throws(() => sum.toNumber());
});

await test('records can have numbers instead of decimals', async () => {
  const result = await db.query("SELECT 2 AS n, 0.5 AS half, '1' AS word");
  assert.deepEqual(result.records({ floats: true }), [{ n: 2, half: 0.5, word: '1' }]);
});

async function warningsOf(calls: () => Promise<unknown>): Promise<string> {
  const warnings: Error[] = [];
  const note = (warning: Error) => warnings.push(warning);
  process.on('warning', note);
  await calls();
  await setImmediate();
  process.off('warning', note);
  return warnings.join('\n');
}

await test('a warning of SQL reaches the process once', async () => {
  await db.put('ts/warned/1', { tags: [] });
  const query = () => db.query('SELECT length(tags) FROM "ts/warned/"');
  assert.match(await warningsOf(query), /^IsothermSqlWarning: .*array_length/);
  assert.equal(await warningsOf(query), '');
});

await test('a failed live result throws in place of its rows', async () => {
  await db.put('ts/failed/1', { units: 'many' });
  for await (const result of db.watchQuery('SELECT sum(units) FROM "ts/failed/"')) {
    assert.throws(() => result.rows, /'many' is no number/);
    assert.throws(() => result.records(), /'many' is no number/);
    break;
  }
});

await test('an option whose loss would change a write is refused', async () => {
  const key = 'ts/refused';
  const writes: (() => unknown)[] = [
    () => db.put(key, 'x', { ttl: 60 } as never),
    () => db.put(key, 'x', { NX: true } as never),
    () => db.put(key, 'x', 60 as never),
    () => db.compareAndSet(key, undefined, 'x', { EX: 60 } as never),
    () => db.increment(key, 500, { max: 100 } as never),
    () => db.add(key, 500, { maximum: 100 } as never),
    () => db.delete(key, { ifValue: 'x' } as never),
    () => db.batch([op.put(key, 'x')], { ttlMs: 60 } as never),
    () => db.transact([op.add(key, 500)], { max: 100 } as never),
    () => op.put(key, 'x', { ttl_ms: 60 } as never),
    () => op.compareAndSet(key, 'x', 'y', { expiresIn: 60 } as never),
    () => op.increment(key, -1, { min: 0 } as never),
    () =>
      db.transaction((txn) => {
        txn.add(key, 1, { ttl: 60 } as never);
      }),
  ];
  for (const write of writes) await assert.rejects(Promise.resolve().then(write), /^TypeError: .*option/, String(write));
  assert.equal(await db.get(key), undefined);
});

await test('any other unknown option causes a warning', async () => {
  const [key, shared] = ['ts/options', { ttlMs: 600_000, timeoutMs: 60_000, max: 5, ttl: undefined }];
  assert.equal(await warningsOf(() => db.add(key, 1, shared)), '');
  assert.match(await warningsOf(() => db.get(key, shared)), /^IsothermOptionWarning: get ignores the option ttlMs/);
  assert.match(await warningsOf(() => db.increment(key, 1, { maxRetries: 5 } as never)), /maxRetries: it takes timeoutMs/);
  assert.equal(await db.getJson(key), 2);
});

await test('results have the types of their operations', async () => {
  const { results } = await db.transact([op.add('ts/n', 2), op.get('ts/n')]);
  const typed: [bigint | typeof FORGOTTEN, Buffer | undefined | typeof FORGOTTEN] = results;
  const batched: [bigint, boolean] = await db.batch([op.increment('ts/n'), op.delete('ts/n')]);
  assert.deepEqual([...typed, ...batched], [2n, Buffer.from('2'), 3n, true]);
});

await test('a write sends the bytes that it was given', async () => {
  const value = Buffer.from('old');
  const written = db.put('ts/bytes', value);
  value.write('new');
  await written;
  assert.equal(String(await db.get('ts/bytes')), 'old');
});

await test('a signal that has fired prevents a write', async () => {
  const signal = AbortSignal.abort(new Error('too late'));
  await assert.rejects(db.put('ts/never', 'x', { signal }), (error) => error === signal.reason);
  assert.equal(await db.get('ts/never'), undefined);
});

await test('an aborted call fails none that begins after it in the same turn', async () => {
  await db.put('ts/joined', 0);
  const abort = new AbortController();
  const [alone, aborted] = [db.add('ts/other', 1), db.add('ts/other', 1, { signal: abort.signal })];
  for (let turn = 0; turn < 20; turn += 1) await Promise.resolve();
  abort.abort();
  const later = [db.add('ts/joined', 1), db.add('ts/joined', 1)];
  await assert.rejects(aborted);
  assert.deepEqual(new Set(await Promise.all(later)), new Set([1n, 2n]));
  await alone;
});

await test('calls leave no listener on their signal', async () => {
  const { signal } = new AbortController();
  await db.increment('ts/signal', 1, { signal });
  await db.query('SELECT 1', [], { signal });
  for await (const entry of db.scan('ts/signal', { signal })) assert.equal(entry.key, 'ts/signal');
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});

await test('mistakes are explained', async () => {
  const ca = '-----BEGIN CERTIFICATE-----';
  const address = '127.0.0.1:7410';
  await db.put(Buffer.from([0xff]), 'x');
  const ended: Transaction = await db.transaction((txn) => txn);
  const mistakes: Record<string, () => unknown> = {
    'HOST:PORT': () => new Client('http://127.0.0.1:7410'),
    'not \\[\\]': () => new Client([]),
    credentialsFromDir: () => new Client(address, { credentials: 'certs' as never }),
    'not its path': () => new Client(address, { credentials: { ca: 'ca.crt', token: 't' } }),
    'either a token': () => new Client(address, { credentials: { ca } as never }),
    'line breaks': () => new Client(address, { credentials: { ca, token: 't\n' } }),
    'safe integer': () => db.increment('ts/never', 2 ** 53),
    'must be a bigint': () => db.get('ts/never', { at: 5 as never }),
    'may have been rounded': () => db.query('SELECT $1', [2 ** 53]),
    'as an array': () => db.query('SELECT $1', 'eu' as never),
    'Map cannot be stored': () => db.put('ts/never', { a: new Map() }),
    'surrogate pair': () => db.get('\ud800'),
    'use keyBytes': async () => (await db.getEntry(Buffer.from([0xff])))?.key,
    'rename them': async () => (await db.query('SELECT 1 AS a, 2 AS a')).records(),
    'has ended': () => ended.get('ts/never'),
  };
  for (const [advice, mistake] of Object.entries(mistakes)) {
    await assert.rejects(Promise.resolve().then(mistake), new RegExp(advice));
  }
});

db.close();
