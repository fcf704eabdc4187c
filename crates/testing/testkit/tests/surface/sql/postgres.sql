-- Each line is a session on the PostgreSQL port, whose statements are sent one by one. The snapshot postgres-port.txt has the answers.
-- A line can end with one of these comments:
--   with VALUES   The statement is prepared, and gets these parameters.
--   binary        The statement is prepared, and its result has the binary format.
--   each NAME     Each row is a fact of its own, so the result may gain rows.
-- What is recorded is promised. So add no wrong result, no refusal of a missing feature, and no type of a column with mixed values.

-- Tables, and the types of their columns
SELECT * FROM orders ORDER BY id
SELECT * FROM events ORDER BY _key
SELECT * FROM counters ORDER BY _key
SELECT * FROM words
SELECT * FROM users ORDER BY _key
SELECT * FROM "redis/0/user:" ORDER BY _key
SELECT customer, items, "Unit Price" FROM carts ORDER BY 3
SELECT ID, Orders.Region FROM public.ORDERS ORDER BY 1 LIMIT 1
SELECT id, day FROM orders LIMIT 0
SELECT _value.qty FROM orders WHERE id = 1
SELECT x::text, TRY_CAST(x AS numeric) FROM mixed ORDER BY _key

-- Types and their formats
SELECT 1, 3000000000, 1.50, 'a', true, NULL
SELECT 1::int2, -2::int4, 3::int8, 0.5::float4, 0.1::float8, 1.005::numeric(6, 2), 'a'::varchar
SELECT 1::int2, -2::int4, 3::int8, 0.5::float4, 0.1::float8, 1.005::numeric(6, 2), 'a'::varchar -- binary
SELECT DATE '2026-01-05', TIMESTAMP '2026-01-05 10:00:00.5', TIMESTAMPTZ '2026-01-05 10:00+02'
SELECT DATE '2026-01-05', TIMESTAMP '2026-01-05 10:00:00.5', TIMESTAMPTZ '2026-01-05 10:00+02' -- binary
SELECT 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid
SELECT 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid -- binary
SELECT * FROM orders WHERE id IN (5, 6) ORDER BY id -- binary
SELECT customer FROM carts WHERE _key = 'carts/1' -- binary

-- The dialect
SELECT 7 / 2, -7 % 3, 1.50 * 2, round(2 / 3.0, 4)
SELECT count(*) / 3 FROM orders
SELECT id FROM orders ORDER BY qty DESC, id
SELECT id FROM orders ORDER BY id OFFSET 2 FETCH FIRST 2 ROWS ONLY
SELECT id FROM orders WHERE note LIKE '%\_%' OR note ILIKE 'gift%' ORDER BY id
SELECT id FROM orders WHERE region = ANY (ARRAY['eu', 'asia']) AND id <> ALL ('{1,3}') ORDER BY id
SELECT id FROM orders WHERE paid = 't' AND day BETWEEN '2026-01-01' AND '2026-01-31' ORDER BY id
SELECT CASE WHEN paid THEN 'yes' ELSE 'no' END, coalesce(qty, 0), nullif(region, 'eu'), greatest(id, qty) FROM orders ORDER BY id
SELECT E'a\tb', $$it's$$, 'a' || 1
SELECT concat(region, '-', id), concat_ws('/', region, qty), left(note, 2), right(note, 2) FROM orders ORDER BY id
SELECT lpad(region, 4, '.'), rpad(region, 4, '.'), strpos(note, 'w'), position('f' IN note), char_length(note) FROM orders WHERE id = 1
SELECT mod(id, 4), sign(price), trunc(price), round(price, 1), ceil(price), price::int FROM orders WHERE id IN (5, 6) ORDER BY id
SELECT customer->>'city', items->0->>'price' FROM carts ORDER BY 1

-- Aggregates, joins and windows
SELECT count(*), count(DISTINCT region), sum(price), min(day), max(region), sum(id::int) FROM orders
SELECT avg(qty), stddev(qty), percentile_cont(0.5) WITHIN GROUP (ORDER BY qty) FROM orders
SELECT min(cost), max(cost), sum(cost), max(seen) FROM events
SELECT region, bool_and(paid), bool_or(paid), every(qty > 1), count(*) FILTER (WHERE paid) FROM orders GROUP BY 1 ORDER BY 1
SELECT region, count(id), round(sum(price * tax), 2) FROM regions LEFT JOIN orders USING (region) GROUP BY 1 ORDER BY 1
WITH large AS (SELECT * FROM orders WHERE qty > (SELECT avg(qty) FROM orders)) SELECT id FROM large ORDER BY id
SELECT region FROM orders UNION SELECT region FROM regions ORDER BY 1
SELECT DISTINCT ON (region) region, id FROM orders ORDER BY region, day DESC
SELECT rank() OVER w, ntile(2) OVER w, cume_dist() OVER w, lag(units) OVER w, sum(units) OVER w FROM events WINDOW w AS (ORDER BY seen) ORDER BY seen
SELECT * FROM generate_series(1, 3)

-- Times
SELECT date_trunc('month', day), day + 1, day + INTERVAL '1 month', day - make_date(2026, 1, 1) FROM orders WHERE id = 3
SELECT extract(hour FROM seen), date_part('dow', seen), to_char(seen, 'YYYY-MM-DD HH24:MI'), to_timestamp(unix) FROM events ORDER BY seen
SELECT date_bin('6 hours', seen, '2026-01-01'), seen AT TIME ZONE 'Asia/Tokyo' FROM events ORDER BY seen
SELECT extract(epoch FROM max(seen) - min(seen)) FROM events
SET TimeZone = 'Europe/Berlin'; SELECT seen, seen::date, date_trunc('day', seen) FROM events ORDER BY 1
SET TIME ZONE 'Europe/Berlin'; SELECT sum(units) FROM events WHERE seen < '2026-03-02'
SET TimeZone = 'Europe/Berlin'; SELECT TIMESTAMPTZ '2026-03-29' + INTERVAL '1 day'

-- Parameters
SELECT id FROM orders WHERE region = $1 AND price > $2 AND paid = $3 AND day < $4 -- with eu 10 t 2026-02-01
SELECT units FROM events WHERE seen > $1 ORDER BY seen LIMIT $2 -- with 2026-03-01T12:00:00Z 2
SELECT id FROM orders WHERE id = ANY ($1) ORDER BY id -- with {3,6}
SELECT sum(units) FROM events WHERE starts_with(_key, $1) -- with events/acme/
SELECT $1::int + 1, $2 -- with 41 text

-- Transactions, cursors and COPY
;
SELECT 1;SELECT 2
BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SHOW transaction_isolation; SELECT count(*) FROM orders; COMMIT
START TRANSACTION; SAVEPOINT s; SELECT 1 / 0; SELECT 1; ROLLBACK TO s; RELEASE s; END
BEGIN; SELECT 1 / 0; COMMIT
BEGIN; BEGIN; ROLLBACK; COMMIT
BEGIN; DECLARE c CURSOR FOR SELECT id FROM orders ORDER BY id; FETCH 2 FROM c; MOVE 4 IN c; FETCH ALL FROM c; CLOSE c
DECLARE c CURSOR WITH HOLD FOR SELECT id FROM orders ORDER BY id; FETCH NEXT FROM c; CLOSE ALL
DEALLOCATE ALL; DISCARD ALL
COPY (SELECT id, note FROM orders ORDER BY id) TO STDOUT
COPY (SELECT id, note FROM orders ORDER BY id) TO STDOUT WITH (FORMAT csv, HEADER)
COPY (SELECT id, day FROM orders WHERE id = 1) TO STDOUT (FORMAT binary)
COPY regions (region, zone) TO STDOUT

-- Error codes
SELECT (SELECT id FROM orders)
SELECT 40000::int2
SELECT 'soon'::date
SELECT id / (qty - 1) FROM orders WHERE id = 2
SELECT region::numeric FROM orders
SELECT sum(x) FROM mixed
SELECT sum(x) FROM broken
SELECT $1::int -- with one
SELECT $1::int -- with 1 2
SET default_transaction_read_only = on; INSERT INTO orders (id) VALUES (9); UPDATE orders SET qty = 1; DELETE FROM orders; CREATE TABLE t (n int); DROP TABLE orders
BEGIN; SELECT count(*) FROM orders; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE
SAVEPOINT s
BEGIN; ROLLBACK TO absent
DEALLOCATE absent
FETCH 1 FROM absent
BEGIN; DECLARE c CURSOR FOR SELECT 1; DECLARE c CURSOR FOR SELECT 2
SELECT 1 +
SELECT region FROM orders, regions
SELECT prize FROM orders
SELECT id, count(*) FROM orders GROUP BY region
SELECT absent(id) FROM orders
SELECT * FROM absent
SHOW absent
SET TimeZone = 'Nowhere'
SET server_version = '16'

-- Settings
SELECT name, setting FROM pg_settings -- each setting
SET application_name = 'report'; SHOW application_name; RESET application_name; SHOW application_name
SET statement_timeout = 90000; SHOW statement_timeout; RESET ALL; SHOW statement_timeout
BEGIN; SET LOCAL TimeZone = 'Asia/Tokyo'; SHOW TIME ZONE; COMMIT; SHOW TimeZone
SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE; BEGIN; SHOW TRANSACTION ISOLATION LEVEL
SET client_encoding = 'utf-8'; SET DateStyle = ISO; SET extra_float_digits = 3; SET search_path = public; SET jit = off
SET default_transaction_read_only = off; SHOW default_transaction_read_only
SELECT set_config('work_mem', '8MB', false); SELECT current_setting('work_mem'), current_setting('absent', true)

-- The catalog
SELECT nspname FROM pg_namespace -- each schema
SELECT nspname, relname, relkind FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace -- each relation
SELECT relname, attname, format_type(atttypid, NULL) FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE relnamespace <> 2200 -- each column
SELECT typname, oid, typlen, typtype, typcategory, typelem, typarray FROM pg_type -- each type
SELECT proname FROM pg_proc -- each function
SELECT table_catalog, table_schema, table_type FROM information_schema.tables WHERE table_name = 'orders'
SELECT column_name, ordinal_position, data_type, udt_name, is_nullable FROM information_schema.columns WHERE table_name = 'orders' ORDER BY 2
SELECT attname, attnum, atttypid, attnotnull FROM pg_attribute WHERE attrelid = 'events'::regclass AND attnum > 0 ORDER BY attnum
SELECT oid, relpages, reltuples, pg_get_userbyid(relowner), pg_table_is_visible(oid) FROM pg_class WHERE relname = 'orders'
SELECT schemaname, tableowner, hasindexes FROM pg_tables WHERE tablename ~ '^(orders)$'
SELECT datname, pg_encoding_to_char(encoding) FROM pg_database WHERE datname = current_database()
SELECT usename, datname FROM pg_stat_activity WHERE pid = pg_backend_pid()
SELECT version() LIKE 'PostgreSQL 15.%', current_user, session_user, current_schema, current_schemas(true), pg_is_in_recovery()
SELECT has_table_privilege('orders', 'SELECT'), has_table_privilege('orders', 'INSERT'), has_schema_privilege('public', 'USAGE')
SELECT to_regclass('orders'), to_regclass('absent'), to_regtype('int8'), pg_typeof(1.5), quote_ident('user:'), pg_size_pretty(20480::bigint)
SELECT array_agg(oid ORDER BY oid), string_agg(typname, ',' ORDER BY oid) FROM pg_type WHERE oid IN (16, 25)
