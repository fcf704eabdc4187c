// Usage metering with a quota, which docs/book/programming/recipes.md explains. The arguments are addresses of nodes.

import { Client, GuardFailedError, op } from 'isotherm-client';

const db = new Client(process.argv.slice(2));
const QUOTA = 100;

/** Escapes the names, so that one with a slash cannot reach the keys of another. */
function path(...names: string[]) {
  if (!names.every((name) => typeof name === 'string' && name)) {
    throw new RangeError('each name and id must be text, and not empty');
  }
  return names.map((name) => name.replaceAll('%', '%25').replaceAll('/', '%2F')).join('/');
}

/** Returns false, and counts nothing, if the event would exceed the quota. */
async function record(customer: string, month: string, eventId: string, feature: string, units: number) {
  if (!Number.isSafeInteger(units) || units < 0 || typeof feature !== 'string') {
    throw new RangeError('an event needs a feature, and whole units that are not negative');
  }
  const key = path('usage', customer, month, eventId);
  try {
    await db.transact([
      op.add(path('used', customer, month), units, { max: QUOTA }),
      op.checkAbsent(key),
      op.put(key, { feature, units, counted: true }),
    ]);
    return true;
  } catch (error) {
    if (!(error instanceof GuardFailedError)) throw error;
    // If both guards fail, the error can name either. So store the refusal, unless the id has an outcome.
    await db.compareAndSet(key, undefined, { feature, units, counted: false });
  }
  const first = (await db.getJson(key)) as { feature: string; units: number; counted: boolean };
  if (first.feature !== feature || first.units !== units) throw new RangeError(`the id ${eventId} belongs to another event`);
  return first.counted;
}

async function bill(customer: string, month: string) {
  const sql = 'SELECT feature, sum(units) * 0.015 FROM usage WHERE starts_with(_key, $1) AND counted GROUP BY feature';
  return (await db.query(sql, [path('usage', customer, month) + '/'])).rows;
}

const events = [['e1', 'search', 60], ['e1', 'search', 60], ['e2', 'export', 50], ['e3', 'export', 40]] as const;
for (const [eventId, feature, units] of events) {
  console.log(eventId, (await record('acme', '2026-03', eventId, feature, units)) ? 'counted' : 'refused');
}
for (const row of await bill('acme', '2026-03')) console.log(row.join(' '));
db.close();
