SELECT data_type, count(*), count(DISTINCT table_name), min(column_name), sum(ordinal_position), bool_and(is_nullable = 'YES') FROM information_schema.columns WHERE table_schema = 'public' GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT 3 OFFSET 0
----
data_type character varying, count bigint, count bigint, min text, sum bigint, bool_and boolean
|text|3|2|id|7|t|
|bigint|1|1|Count|1|t|
|boolean|1|1|paid|3|t|

SELECT upper(table_name) u, array_agg(column_name::text ORDER BY ordinal_position DESC) FILTER (WHERE data_type <> 'text') FROM information_schema.columns WHERE table_schema = 'public' GROUP BY u HAVING count(*) > 3 ORDER BY u
----
u text, array_agg text[]
|EVENTS|{paid,price,ts}|
|ORDER:LINES|{at,ratio,user,Count}|

SELECT count(*), max(oid), array_agg(polname) FROM pg_policy
----
count bigint, max oid, array_agg name[]
|0|NULL|NULL|

SELECT relname, count(*), (SELECT nspname FROM pg_namespace WHERE oid = relnamespace) FROM pg_class r JOIN pg_attribute ON attrelid = r.oid AND attnum > 0 WHERE relnamespace = 2200 GROUP BY r.oid
----
relname name, count bigint, nspname name
|Order:Lines|4|public|
|customers|3|public|
|events|4|public|

SELECT table_name FROM information_schema.tables t WHERE table_schema = 'public' AND NOT EXISTS (SELECT FROM information_schema.columns WHERE table_schema = 'public' AND table_name = t.table_name AND udt_name = 'date')
----
table_name name
|Order:Lines|
|events|

SELECT * FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) LEFT JOIN (VALUES (2, true), (3, false), (NULL, true)) w(n, b) USING (n)
----
n integer, t text, b boolean
|1|a|NULL|
|2|NULL|t|
|2|b|t|
|NULL|c|NULL|

SELECT * FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) RIGHT JOIN (VALUES (2, true), (3, false), (NULL, true)) w(n, b) USING (n)
----
n integer, t text, b boolean
|2|NULL|t|
|2|b|t|
|3|NULL|f|
|NULL|NULL|t|

SELECT * FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) LEFT JOIN (VALUES (2, true), (3, false), (NULL, true)) w(n, b) ON v.n < w.n AND t = 'a' WHERE b IS NOT TRUE
----
n integer, t text, n integer, b boolean
|1|a|3|f|
|2|NULL|NULL|NULL|
|2|b|NULL|NULL|
|NULL|c|NULL|NULL|

SELECT n, amname, spcname FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) LEFT JOIN (pg_am a JOIN pg_tablespace s ON s.oid = 1663) ON a.oid = n
----
n integer, amname name, spcname name
|1|NULL|NULL|
|2|heap|pg_default|
|2|heap|pg_default|
|NULL|NULL|NULL|

SELECT * FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t), LATERAL (SELECT n * 2) d, unnest(ARRAY[t, 'z']) WITH ORDINALITY u WHERE n = 1
----
n integer, t text, ?column? integer, u text, ordinality bigint
|1|a|2|a|1|
|1|a|2|z|2|

SELECT n IN (1, NULL), n NOT IN (SELECT n FROM (VALUES (2, true), (3, false), (NULL, true)) w(n, b) WHERE n > v.n), n = ANY ('{2}'), n < ALL (SELECT 2), n BETWEEN 2 AND 3, n IS DISTINCT FROM 1, n = 1 OR t = 'c', n = 1 AND t = 'a', (n, t) IN ((2, 'b')) FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t)
----
?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean
|NULL|t|NULL|NULL|NULL|t|t|f|f|
|NULL|t|t|f|t|t|NULL|f|NULL|
|NULL|t|t|f|t|t|f|f|t|
|t|t|f|t|f|f|t|t|f|

SELECT DISTINCT ON (n) n, t FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) ORDER BY n DESC, t NULLS FIRST OFFSET 1
----
n integer, t text
|2|NULL|
|1|a|

SELECT t, row_number() OVER (PARTITION BY n ORDER BY t DESC) FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) ORDER BY t
----
t text, row_number bigint
|a|1|
|b|2|
|c|1|
|NULL|1|

SELECT n FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) EXCEPT ALL SELECT n FROM (VALUES (2, true), (3, false), (NULL, true)) w(n, b)
----
n integer
|1|
|2|

SELECT n FROM (VALUES (1, 'a'), (2, 'b'), (2, NULL), (NULL, 'c')) v(n, t) INTERSECT SELECT n FROM (VALUES (2, true), (3, false), (NULL, true)) w(n, b) UNION SELECT '7' ORDER BY n DESC
----
n integer
|NULL|
|7|
|2|

SELECT unnest(ARRAY['a', 'b']), generate_series(5, 0, -2)
----
unnest text, generate_series integer
|NULL|1|
|a|5|
|b|3|

WITH RECURSIVE r(n) AS (SELECT 0 UNION SELECT (n + 1) % 3 FROM r) SELECT n, (WITH c AS (SELECT n * 2 AS m) SELECT m FROM c) FROM r
----
n integer, m integer
|0|0|
|1|2|
|2|4|

SELECT substr('äbcd', 0, 3), right('abc', -1), left('abc', -1), split_part('a.b.c', '.', -1), position('c' IN 'äbc'), trim(LEADING 'x' FROM 'xax'), replace('aXa', 'a', 'bb'), length('ä'), 'ab'::char, 'ab'::"char"
----
substr text, right text, left text, split_part text, position integer, ltrim text, replace text, length integer, bpchar character, char "char"
|äb|bc|ab|c|3|ax|bbXbb|1|a|a|

SELECT format('%I.%I %L %s%%', 'a', 'user', 'it''s', 1), concat(1, NULL, true), concat_ws('-', 'a', NULL, 2), 1 || 'a', parse_ident(' A . "b"".c"'), string_to_array('ab', NULL), greatest(1, NULL, 2.5), coalesce(NULL, 2)
----
format text, concat text, concat_ws text, ?column? text, parse_ident text[], string_to_array text[], greatest numeric, coalesce integer
|a."user" 'it''s' 1%|1t|a-2|1a|{a,"b\".c"}|{a,b}|2.5|2|

SELECT 'a.c' LIKE 'a_c', 'abc' LIKE 'a.c', 'A%' ILIKE 'a!%' ESCAPE '!', 'Ab' ~* '^a', true = 'a' ~ 'b', 'a' LIKE ANY (ARRAY['b', '_']), ARRAY[3] || 4
----
?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? boolean, ?column? integer[]
|t|f|t|t|f|t|{3,4}|

SELECT -7 / 2, -7 % 2, (786438 - 4) >> 16, 2.5::int, true::int, 1::bool::text, '2026-01-02'::date < '2026-01-02 01:00'::timestamptz, ARRAY[]::int[], pg_typeof(3000000000), pg_size_pretty(10239::bigint), pg_size_pretty(123456789::bigint)
----
?column? integer, ?column? integer, ?column? integer, int4 integer, int4 integer, text text, ?column? boolean, array integer[], pg_typeof text, pg_size_pretty text, pg_size_pretty text
|-3|-1|12|3|1|true|t|{}|bigint|10239 bytes|118 MB|

SELECT 1 / 0
----
error 22012

SELECT 2147483647 + 1
----
error 22003

SELECT 'nothing'::regclass
----
error 42P01

SELECT 1 FROM pg_class WHERE oid = 'events'
----
error 22P02

SELECT 1 FROM pg_class WHERE relname = 1
----
error 42883

SELECT 1 FROM pg_class WHERE relname ~ '('
----
error 2201B

SELECT 1 FROM pg_class WHERE relpages
----
error 42804

SELECT 1 FROM pg_class WHERE count(*) > 0
----
error 42803

SELECT nothing(oid) FROM pg_class
----
error 42883

SELECT nothing FROM pg_index
----
error 42703

SELECT oid FROM pg_class, pg_type
----
error 42702

SELECT 1 FROM pg_catalog.nothing
----
error 42P01

SELECT 1 FROM pg_class, (SELECT relname) s
----
error 42703

SELECT relname, count(*) FROM pg_class
----
error 42803

SELECT (SELECT relname) FROM pg_class GROUP BY relkind
----
error 42803

SELECT (SELECT oid FROM pg_type)
----
error 21000

SELECT oid FROM pg_type UNION SELECT typname FROM pg_type
----
error 42804

SELECT current_setting('nothing')
----
error 42704

-- bind events
-- bind {text,numeric}
-- bind 1
-- bind 5
SELECT column_name FROM information_schema.columns WHERE table_schema = 'public' AND table_name = $1 AND data_type::text = ANY ($2) AND ordinal_position > $3 LIMIT $4
----
$1 name, $2 text[], $3 integer, $4 bigint, column_name name
|note|
|price|
