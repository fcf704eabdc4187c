// Usage metering with a quota. docs/book/programming/recipes.md explains it. The arguments are addresses of nodes.

import { Client } from 'isotherm-client';

const db = new Client(process.argv.slice(2));

await db.execute(`
  CREATE TABLE IF NOT EXISTS quotas (customer text PRIMARY KEY, units bigint NOT NULL);
  CREATE TABLE IF NOT EXISTS calls (customer text, id text, units bigint NOT NULL CHECK (units > 0), PRIMARY KEY (customer, id));
  CREATE COUNTER IF NOT EXISTS used ON calls (customer) SUM (units) MAX quotas.units`);
await db.execute('INSERT INTO quotas VALUES ($1, $2) ON CONFLICT DO NOTHING', ['mill', 100]);

for (const [id, units] of [['c1', 60], ['c1', 60], ['c2', 50], ['c3', 0.5], ['c4', 40]] as const) {
  for (const outcome of await db.insert('calls', [{ customer: 'mill', id, units }])) {
    console.log(outcome.status === 'over_limit' ? `${id} is over the limit: ${outcome.remaining} remain` : `${id} is ${outcome.status}`);
  }
}

const bill = await db.query('SELECT customer, units * 0.015 FROM used WHERE customer = $1', ['mill']);
for (const row of bill.rows) console.log(row.join(' owes '));
db.close();
