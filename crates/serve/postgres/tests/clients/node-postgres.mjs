// Prints as JSON what node-postgres gets: node node-postgres.mjs URL PART
import { createRequire } from 'node:module';

// Unlike `import`, this looks in NODE_PATH.
const require = createRequire(import.meta.url);
const { Pool } = require('pg');
const Cursor = require('pg-cursor');

const [connectionString, part] = process.argv.slice(2);
const pool = new Pool({ connectionString, max: 3, statement_timeout: 60_000, application_name: 'tests' });

async function query(text, values, name) {
  const { command, rowCount, fields, rows } = await pool.query({ text, values, name });
  const columns = fields.map((field) => [field.name, field.dataTypeID, field.dataTypeSize, field.dataTypeModifier]);
  return { command, rowCount, columns, rows };
}

const parts = {
  rows: () => query('SELECT *, ts::timestamp AS wall FROM events ORDER BY id'),
  parameters: () =>
    query(
      `SELECT id, ts FROM events WHERE ts >= $1 AND day <= $2 AND units > $3 AND paid = $4 AND note = ANY($5)
       ORDER BY ts, id LIMIT $6`,
      [new Date('2026-03-08T07:00:00Z'), new Date(2026, 2, 29), 200, true, ['', 'a, "b"', 'back\\slash'], 500],
    ),
  prepared() {
    const text = 'SELECT count(*)::int, sum(units), sum(price)::float8 AS price FROM events WHERE customer = $1';
    return Promise.all(Array.from({ length: 9 }, (_, n) => query(text, [`c${n}`], 'total')));
  },
  async cursor() {
    const client = await pool.connect();
    const cursor = client.query(new Cursor('SELECT id FROM events WHERE meter = $1 ORDER BY id', ['tokens']));
    const pages = [await cursor.read(100), await cursor.read(100)];
    await cursor.close();
    client.release();
    return [pages, await query('SHOW statement_timeout')];
  },
  errors: () =>
    Promise.all(
      [['many'], [1, 2]].map((values) => query('SELECT id FROM events WHERE units = $1', values).catch((error) => error.code)),
    ),
};

console.log(JSON.stringify(await parts[part]()));
await pool.end();
