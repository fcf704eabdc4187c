// Usage metering with a quota, on the keys of metering/layout.py. docs/book/programming/recipes.md explains it.
// The arguments are addresses of nodes.

import { Client, GuardFailedError, op } from 'isotherm-client';

const db = new Client(process.argv.slice(2));
const QUOTA = 100;

/** Escapes the names, so that one with a slash cannot reach the keys of another. */
function path(...names: string[]) {
  if (!names.every((name) => typeof name === 'string' && name && Buffer.byteLength(name) <= 256)) {
    throw new RangeError('each name and id must be text of 1 to 256 bytes');
  }
  // Half of a surrogate pair has no UTF-8, so two such names could share a key.
  if (names.some((name) => /\p{Surrogate}/u.test(name))) throw new RangeError('each name and id must be valid Unicode');
  return names.map((name) => name.replaceAll('%', '%25').replaceAll('/', '%2F')).join('/');
}

/** Returns the state of the event. An id counts at most once, so call again after any error of the cluster. */
async function record(customer: string, eventId: string, feature: string, units: number, time: Date) {
  if (!Number.isInteger(units) || units < 0 || units > 1e12) throw new RangeError('units must be an int from 0 to 1e12');
  const sent = time.toISOString();
  const [month, day] = [sent.slice(0, 7), sent.slice(0, 10)];
  const key = path('usage', customer, month, 'event', eventId);
  const status = path('usage', customer, month, 'status');
  const counter = (period: string) => path('usage', customer, month, 'used', period, feature);
  const storing = (outcome: object) => [op.checkAbsent(status), op.checkAbsent(key), op.put(key, { feature, units, sent, ...outcome })];

  let failed = await failedGuard([
    op.add(counter(month), units, { max: QUOTA }),
    op.add(counter(day), units),
    ...storing({ state: 'counted', taken: units }),
  ]);
  if (!failed) return 'counted';
  if (failed.reason === 'ABOVE_MAX') {
    // A duplicate can fail at the quota too. So a refusal holds only once it is stored under the id.
    const used = failed.seen instanceof Uint8Array ? Buffer.from(failed.seen).toString() : await db.getJson(counter(month));
    const remaining = Math.max(QUOTA - Number(used ?? 0), 0);
    failed = await failedGuard(storing({ state: 'refused', taken: 0, period: month, remaining }));
    if (!failed) return 'refused';
  }
  // A counter that is no integer must not pass for a refusal.
  if (failed.reason !== 'EXISTS') throw failed;
  const [stored, closed] = await db.getMany([key, status]);
  if (!stored) return closed && Buffer.from(closed.value).toString() === 'closed' ? 'late' : 'expired';
  const first = stored.json() as { feature: string; units: number; sent: string; state: string };
  return first.feature === feature && first.units === units && first.sent === sent ? first.state : 'conflict';
}

async function failedGuard(operations: Parameters<Client['transact']>[0]) {
  try {
    await db.transact(operations);
    return undefined;
  } catch (error) {
    if (error instanceof GuardFailedError) return error;
    throw error;
  }
}

async function bill(customer: string, month: string) {
  const sql = `SELECT feature::TEXT AS name, sum(taken) * 0.015 FROM usage
               WHERE starts_with(_key, $1) AND state = 'counted' GROUP BY name`;
  return (await db.query(sql, [path('usage', customer, month, 'event') + '/'])).rows;
}

const events = [['e1', 'search', 60], ['e1', 'search', 60], ['e2', 'search', 50], ['e3', 'export', 40]] as const;
for (const [eventId, feature, units] of events) {
  console.log(eventId, await record('mill', eventId, feature, units, new Date('2026-03-10T09:00:00Z')));
}
for (const row of await bill('mill', '2026-03')) console.log(row.join(' '));
db.close();
