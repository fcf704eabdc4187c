-- One statement on each line, with its text parameters after `-- with`. The snapshot sql-results.txt has the results.
-- Add only statements whose results are right: what is recorded is promised.

-- Tables and columns
SELECT * FROM orders
SELECT * FROM counters
SELECT * FROM carts WHERE _key = 'carts/2'
SELECT * FROM "redis/0/user:"
SELECT sum(points), max(name) FROM "redis/0/user:"
SELECT _value FROM words
SELECT _value FROM "binary"
SELECT count(*) FROM "orders"
SELECT count(*) FROM "events/acme/"
SELECT count(*) FROM "" WHERE _key LIKE 'orders/%'
SELECT o.id, o.price AS amount FROM orders AS o LIMIT 2
select ID, Region from orders limit 1;
SELECT id /* the number */ n FROM orders LIMIT 1 -- and a comment
SELECT customer.city, items[0].price, items[1].price FROM carts
SELECT "Unit Price", _value._key, code FROM carts
SELECT _value[0], _value[1] FROM lists
DESCRIBE orders
DESCRIBE counters

-- Conditions
SELECT id FROM orders WHERE region = 'eu'
SELECT id FROM orders WHERE region <> 'eu'
SELECT id FROM orders WHERE price != 8 AND qty >= 2
SELECT id FROM orders WHERE price < 1 OR price > 100
SELECT id FROM orders WHERE region = 'us' OR region = 'eu' AND qty > 2
SELECT id FROM orders WHERE NOT (qty <= 2)
SELECT id FROM orders WHERE qty = '2'
SELECT id FROM orders WHERE price > qty
SELECT id FROM orders WHERE id IN (1, 5, 9)
SELECT id FROM orders WHERE price IN (12.5, 8.0, '3')
SELECT id FROM orders WHERE region NOT IN ('eu', 'asia')
SELECT id IN (1, NULL), id NOT IN (1, NULL) FROM orders LIMIT 2
SELECT id FROM orders WHERE price BETWEEN 3 AND 12.5
SELECT id FROM orders WHERE price NOT BETWEEN 3 AND 12.5
SELECT id FROM orders WHERE note IS NULL
SELECT id FROM orders WHERE qty IS NOT NULL AND paid
SELECT id FROM orders WHERE paid = false
SELECT paid IS TRUE, paid IS FALSE, paid IS NOT TRUE FROM orders
SELECT id FROM orders WHERE region IS DISTINCT FROM 'eu'
SELECT id FROM orders WHERE region IS NOT DISTINCT FROM NULL
SELECT id FROM orders WHERE (price > 5) = paid
SELECT NULL AND false, NULL OR true, NULL AND true, NOT NULL
SELECT id FROM orders WHERE note LIKE 'G%'
SELECT id FROM orders WHERE note LIKE 'Gr__e'
SELECT id FROM orders WHERE note NOT LIKE '%f%'
SELECT id FROM orders WHERE note ILIKE '%GIFT%'
SELECT id FROM orders WHERE note LIKE 'C:\%'
SELECT _key FROM carts WHERE code = '007'

-- Spans of keys
SELECT id FROM orders WHERE _key = 'orders/05'
SELECT id FROM orders WHERE _key > 'orders/03' AND _key <= 'orders/06'
SELECT id FROM orders WHERE _key BETWEEN 'orders/04' AND 'orders/05'
SELECT id FROM orders WHERE _key IN ('orders/07', 'orders/02')
SELECT id FROM orders WHERE _key < 'orders/02' OR _key >= 'orders/08'
SELECT sum(units) FROM events WHERE _key LIKE 'events/mill/%'

-- Order and limits
SELECT id FROM orders ORDER BY price
SELECT id FROM orders ORDER BY qty DESC
SELECT id FROM orders ORDER BY region NULLS FIRST, id DESC
SELECT id FROM orders ORDER BY _key DESC LIMIT 3
SELECT id FROM orders LIMIT 3 OFFSET 3
SELECT id FROM orders LIMIT 0
SELECT id, price * qty AS total FROM orders ORDER BY total DESC LIMIT 2 OFFSET 1
SELECT paid, id FROM orders ORDER BY 1, 2 DESC
SELECT DISTINCT region FROM orders
SELECT DISTINCT paid, region FROM orders ORDER BY ALL
SELECT _key FROM events ORDER BY cost::DECIMAL
SELECT _key FROM events ORDER BY seen::TIMESTAMP

-- Aggregates
SELECT count(*), count(qty), count(DISTINCT region) FROM orders
SELECT sum(price), avg(price), min(price), max(price) FROM orders
SELECT avg(qty), median(price), stddev(price) FROM orders
SELECT min(region), max(region), min(day::DATE) FROM orders
SELECT count(*), sum(price), avg(price), max(price) FROM orders WHERE id > 100
SELECT sum(_value), avg(_value) FROM counters
SELECT sum(cost), avg(cost), max(cost::DECIMAL) FROM events
SELECT sum(price) FILTER (WHERE paid), count(*) FILTER (WHERE qty > 1) FROM orders
SELECT approx_count_distinct(region), round(approx_quantile(qty, 0.5)) FROM orders
SELECT region, count(*), sum(price * qty) FROM orders GROUP BY region
SELECT region, paid, count(*) FROM orders GROUP BY ALL
SELECT region, stddev(qty), median(qty), count(DISTINCT price) FROM orders GROUP BY 1
SELECT region FROM orders GROUP BY region HAVING count(*) > 1 ORDER BY sum(price) DESC
SELECT id % 2 AS odd, sum(price) / count(*) FROM orders GROUP BY odd
SELECT split_part(_key, '/', 2) AS customer, sum(units * cost) FROM events GROUP BY customer
SELECT customer.city, sum(items[0].price) FROM carts GROUP BY customer.city

-- Numbers
SELECT 1 + 2 * 3, (1 + 2) * 3, 1 - 2 - 3, -(-4)
SELECT 0.1 + 0.2, 1.50 * 2, 1e3, 1e-1
SELECT 7 / 2, 2 / 3, 1 / 3 * 3, 1 / 30000
SELECT 7 % 3, -7 % 3, 5.5 % 2
SELECT 9223372036854775807 * 9223372036854775807, 1e100, 1e-100
SELECT round(2.5), round(-2.5), round(1.005, 2), round(1250, -2)
SELECT floor(price), ceil(price), abs(price) FROM orders

-- Text
SELECT region || '-' || id FROM orders
SELECT lower(note), upper(note), length(note) FROM orders
SELECT substr('isotherm', 4), substr('isotherm', 1, 3), substr('isotherm', -4, 2)
SELECT split_part('a/b/c', '/', 1), split_part('a/b/c', '/', -1)
SELECT 'it''s', 'a\nb', 'a' < 'B'

-- Choices and casts
SELECT CASE WHEN price > 100 THEN 'high' WHEN price > 5 THEN 'middle' ELSE 'low' END FROM orders
SELECT CASE region WHEN 'eu' THEN 1 WHEN 'us' THEN 2 END FROM orders
SELECT coalesce(region, note, '?'), ifnull(qty, 0), nullif(price, 8) FROM orders
SELECT CAST(price AS TEXT), price::INTEGER, price::DECIMAL(10, 1) FROM orders
SELECT '12'::SMALLINT, '12'::BIGINT, CAST(1.23456 AS DECIMAL)
SELECT 'true'::BOOLEAN, 0::BOOLEAN, true::INTEGER, false::TEXT
SELECT TRY_CAST(x AS DECIMAL) FROM mixed

-- Times
SELECT DATE '2026-01-05', TIMESTAMP '2024-01-01 12:00:00+05:00'
SELECT seen::TIMESTAMP, seen::DATE, to_timestamp(unix) FROM events
SELECT id FROM orders WHERE day >= DATE '2026-02-01'
SELECT id FROM orders WHERE day BETWEEN '2026-01-01' AND '2026-01-31'
SELECT _key FROM events WHERE seen < '2026-03-01 23:45'
SELECT date_trunc('month', day) AS month, sum(price) FROM orders GROUP BY month
SELECT date_trunc('year', day), date_trunc('quarter', day), date_trunc('week', day) FROM orders
SELECT date_trunc('day', seen), date_trunc('hour', seen) FROM events
SELECT date_trunc('minute', seen), date_trunc('second', seen) FROM events
SELECT extract(year FROM day), extract(quarter FROM day), extract(month FROM day), extract(week FROM day) FROM orders
SELECT date_part('day', seen), date_part('dow', seen), date_part('isodow', seen), date_part('doy', seen) FROM events
SELECT extract(hour FROM seen), extract(minute FROM seen), extract(second FROM seen), extract(epoch FROM seen) FROM events
SELECT day + INTERVAL '1 month', day - INTERVAL '1 year 2 days' FROM orders
SELECT seen + INTERVAL '90 minutes' FROM events
SELECT DATE '2026-03-01' - DATE '2026-02-01', DATE '2026-02-27' + 2, DATE '1998-12-01' - INTERVAL '90' DAY (3)
SELECT now() > DATE '2020-01-01', current_date = now()::DATE

-- Parameters
SELECT id FROM orders WHERE region = $1 AND price > $2 -- with eu 10
SELECT id FROM orders WHERE id IN ($2, $1) -- with 3 6
SELECT id FROM orders WHERE day < $1 -- with 2026-01-06
SELECT _key FROM events WHERE cost > $1 -- with 10
SELECT sum(units) FROM events WHERE _key >= $1 || '/' AND _key < $1 || '0' -- with events/acme
SELECT $1, $1 + 1 -- with 41

-- Warnings
SELECT sum(x), count(x) FROM mixed
SELECT min(x), max(x) FROM mixed
SELECT 9 / x FROM mixed
SELECT coalesce(x + 1, -1) FROM mixed
SELECT sum(x) FROM mixed WHERE x <> 'N/A'
SELECT sum(prize) FROM orders
SELECT qty FROM orders WHERE _key = 'orders/04'
SELECT count(*) FROM absent
