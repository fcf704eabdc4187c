// Prints the steps of metering.py: node node-metering.mjs URL BILL DECLARATION...
import { createRequire } from 'node:module';

// Unlike `import`, this looks in NODE_PATH.
const { Client } = createRequire(import.meta.url)('pg');

const [connectionString, bill, ...declarations] = process.argv.slice(2);
const client = new Client({ connectionString });
await client.connect();
for (const declaration of declarations) await client.query(declaration);
await client.query('INSERT INTO quotas VALUES ($1, $2, $3)', ['acme', 'search', 100]);

async function record(id, units, ending = '') {
  const values = ['acme', '2026-03', id, 'search', units, new Date(), { region: 'eu' }];
  return (await client.query(`INSERT INTO calls VALUES ($1, $2, $3, $4, $5, $6, $7) ${ending}`, values)).rowCount;
}

async function batch(prefix) {
  await client.query('BEGIN');
  try {
    let count = 0;
    for (let n = 0; n < 10; n++) count += await record(prefix + n, 2);
    await client.query('COMMIT');
    return count;
  } catch (error) {
    await client.query('ROLLBACK');
    throw error;
  }
}

const refusal = (error) => (error.code === '23505' ? `${error.code} ${error.constraint}` : error.code);
const print = async (step) => console.log(String(await step.catch(refusal)));

await print(record('e1', 70));
await print(record('e1', 70, 'ON CONFLICT DO NOTHING'));
await print(record('e1', 70));
await print(record('e2', 40));
await print(batch('a'));
await print(batch('b'));
console.log((await client.query({ text: bill, rowMode: 'array' })).rows[0].join(' '));
await client.end();
