-- Statements of the forms that drivers and tools send.
SELECT s.nspname AS "Schema", r.relname, CASE r.relkind WHEN 'r' THEN 'table' END, pg_catalog.pg_get_userbyid(r.relowner), m.amname, obj_description(r.oid, 'pg_class')
FROM pg_catalog.pg_class r LEFT JOIN pg_namespace s ON s.oid = r.relnamespace LEFT JOIN pg_am m ON m.oid = r.relam
WHERE r.relkind IN ('r', '') AND s.nspname !~ '^pg_' AND pg_table_is_visible(r.oid) ORDER BY 1, 2
----
Schema name, relname name, case text, pg_get_userbyid name, amname name, obj_description text
|public|Order:Lines|table|alice|heap|NULL|
|public|customers|table|alice|heap|NULL|
|public|events|table|alice|heap|NULL|

SELECT oid::regclass, relpages, reltuples, relhasindex, reloftype::pg_catalog.regtype::pg_catalog.text, array_to_string(reloptions || array(SELECT 'x' || o FROM unnest(reloptions) o), E'\n')
FROM pg_class WHERE relname OPERATOR(pg_catalog.~) '^(Order.*|events)$' COLLATE pg_catalog.default
----
oid text, relpages integer, reltuples real, relhasindex boolean, reloftype text, array_to_string text
|"Order:Lines"|0|-1|f|-||
|events|0|-1|f|-||

-- bind public.events
SELECT attname, format_type(atttypid, atttypmod), attnotnull, attstorage, attlen, attalign, attcollation, nullif(attidentity, ''),
  (SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = attrelid) AS default, (SELECT json_build_object('a', seqmin) FROM pg_sequence)
FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum
----
$1 text, attname name, format_type text, attnotnull boolean, attstorage "char", attlen smallint, attalign "char", attcollation oid, nullif "char", default text, json_build_object json
|ts|timestamp with time zone|f|p|8|d|0|NULL|NULL|NULL|
|price|numeric|f|m|-1|i|0|NULL|NULL|NULL|
|paid|boolean|f|p|1|c|0|NULL|NULL|NULL|
|note|text|f|x|-1|i|950|NULL|NULL|NULL|

SELECT json_build_object('name', collname, 'schema', CASE WHEN pg_collation_is_visible(c.oid) THEN NULL ELSE nspname END, 'a"b', '')
FROM pg_attribute JOIN pg_collation c ON c.oid = attcollation JOIN pg_namespace n ON n.oid = collnamespace WHERE attrelid = 'events'::regclass AND attnum > 0
----
json_build_object json
|{"name" : "C", "schema" : null, "a\"b" : ""}|

-- bind events
-- bind customers
-- bind r
SELECT relname, attname, description FROM pg_catalog.pg_class
LEFT JOIN pg_attribute ON pg_catalog.pg_class.oid = attrelid AND attnum > 2 LEFT JOIN pg_description ON objoid = attrelid
JOIN pg_namespace s ON s.oid = relnamespace WHERE relname IN ($1, $2) AND relkind = ANY (ARRAY[$3::varchar]) ORDER BY 1, attnum
----
$1 name, $2 name, $3 character varying, relname name, attname name, description text
|customers|since|NULL|
|events|paid|NULL|
|events|note|NULL|

SELECT * FROM (SELECT attname, typname, row_number() OVER (PARTITION BY attrelid ORDER BY attnum DESC) FROM pg_type t, pg_attribute, pg_class r
WHERE t.oid = atttypid AND r.oid = attrelid AND attnum > 0 AND relname LIKE 'cust%') x WHERE attname NOT LIKE '\_%' ORDER BY 3
----
attname name, typname name, row_number bigint
|since|date|1|
|name|text|2|
|id|text|3|

SELECT attname FROM pg_attribute JOIN (SELECT 'events'::regclass::int AS t, 1 AS n UNION ALL SELECT 1259, 2) v ON (attrelid, attnum) = (t, n)
----
attname name
|relname|
|ts|

SELECT quote_ident(column_name) AS "column", data_type FROM information_schema.columns
WHERE CASE WHEN array_length(parse_ident('Events'), 1) > 1 THEN false ELSE table_name = (parse_ident('Events'))[1] AND table_schema IN (
  SELECT CASE trim(path[n]) WHEN '"$user"' THEN user ELSE trim(path[n]) END
  FROM string_to_array(current_setting('search_path'), ',') path, generate_series(array_lower(path, 1), array_upper(path, 1)) n) END
----
column text, data_type character varying
|note|text|
|paid|boolean|
|price|numeric|
|ts|timestamp with time zone|

SELECT current_setting('server_version_num')::int / 10000, current_schema(), current_user, current_database(), (current_schemas(true))[1],
  pg_advisory_unlock_all(), current_setting('a.b', true), (SELECT count(*) FROM pg_settings WHERE name LIKE 'rds%'), left(version(), 14)
----
?column? integer, current_schema name, current_user name, current_database name, current_schemas name, pg_advisory_unlock_all text, current_setting text, count bigint, left text
|15|public|alice|isotherm|pg_catalog||NULL|0|PostgreSQL 15.|

SELECT attname, (information_schema._pg_expandarray(indkey)).n, indoption[0] & 1, generate_subscripts(indkey, 1), md5(attname)
FROM pg_attribute JOIN pg_index ON indrelid = attrelid AND attnum = ANY (indkey) WHERE attrelid = 'events'::regclass
----
attname name, n integer, ?column? integer, generate_subscripts integer, md5 text

-- bind {1231,1003}
WITH RECURSIVE parts(id, name, item, depth) AS (
  SELECT oid, typname, typelem, 0 FROM pg_type WHERE oid = ANY ($1::oid[])
  UNION ALL SELECT t.oid, t.typname, t.typelem, depth + 1 FROM pg_type t, parts p WHERE p.item = t.oid OR t.oid = 0)
SELECT DISTINCT *, item::regtype::text FROM parts ORDER BY depth DESC, id
----
$1 oid[], id oid, name name, item oid, depth integer, item text
|18|char|0|2|-|
|19|name|18|1|"char"|
|1700|numeric|0|1|-|
|1003|_name|19|0|name|
|1231|_numeric|1700|0|numeric|

SELECT oid, typname, format_type(oid, NULL), typlen, typbyval, typcategory, typispreferred, typelem, typarray, typalign, typstorage, typcollation, typreceive, typinput = 'pg_catalog.array_in'::regproc
FROM pg_type WHERE typsend != 0 AND oid IN (16, 17, 18, 19, 20, 21, 23, 25, 26, 114, 700, 701, 1005, 1009, 1042, 1043, 1082, 1114, 1184, 1185, 1186, 1700, 2950) ORDER BY 1
----
oid oid, typname name, format_type text, typlen smallint, typbyval boolean, typcategory "char", typispreferred boolean, typelem oid, typarray oid, typalign "char", typstorage "char", typcollation oid, typreceive text, ?column? boolean
|16|bool|boolean|1|t|B|t|0|1000|c|p|0|boolrecv|f|
|17|bytea|bytea|-1|f|U|f|0|1001|i|x|0|bytearecv|f|
|18|char|"char"|1|t|Z|f|0|1002|c|p|0|charrecv|f|
|19|name|name|64|f|S|f|18|1003|c|p|950|namerecv|f|
|20|int8|bigint|8|t|N|f|0|1016|d|p|0|int8recv|f|
|21|int2|smallint|2|t|N|f|0|1005|s|p|0|int2recv|f|
|23|int4|integer|4|t|N|f|0|1007|i|p|0|int4recv|f|
|25|text|text|-1|f|S|t|0|1009|i|x|100|textrecv|f|
|26|oid|oid|4|t|N|t|0|1028|i|p|0|oidrecv|f|
|114|json|json|-1|f|U|f|0|199|i|x|0|json_recv|f|
|700|float4|real|4|t|N|f|0|1021|i|p|0|float4recv|f|
|701|float8|double precision|8|t|N|t|0|1022|d|p|0|float8recv|f|
|1005|_int2|smallint[]|-1|f|A|f|21|0|i|x|0|array_recv|t|
|1009|_text|text[]|-1|f|A|f|25|0|i|x|100|array_recv|t|
|1042|bpchar|character|-1|f|S|f|0|1014|i|x|100|bpcharrecv|f|
|1043|varchar|character varying|-1|f|S|f|0|1015|i|x|100|varcharrecv|f|
|1082|date|date|4|t|D|f|0|1182|i|p|0|date_recv|f|
|1114|timestamp|timestamp without time zone|8|t|D|f|0|1115|d|p|0|timestamp_recv|f|
|1184|timestamptz|timestamp with time zone|8|t|D|t|0|1185|d|p|0|timestamptz_recv|f|
|1185|_timestamptz|timestamp with time zone[]|-1|f|A|f|1184|0|d|x|0|array_recv|t|
|1186|interval|interval|16|f|T|t|0|1187|d|p|0|interval_recv|f|
|1700|numeric|numeric|-1|f|N|f|0|1231|i|m|0|numeric_recv|f|
|2950|uuid|uuid|16|f|U|f|0|2951|c|p|0|uuid_recv|f|

SELECT to_regtype('hstore'), to_regtype('numeric(3, 1)[]'), to_regclass('nothing'), 'information_schema.tables'::regclass, 'public'::regnamespace::oid, format_type(1700, 786438), has_table_privilege('events', 'SELECT'), has_schema_privilege('alice', 2200, 'usage')
----
to_regtype text, to_regtype text, to_regclass text, regclass text, oid oid, format_type text, has_table_privilege boolean, has_schema_privilege boolean
|NULL|numeric[]|NULL|information_schema.tables|2200|numeric(12,2)|t|t|

SELECT datname, pg_encoding_to_char(encoding), datcollate, spcname, rolname, ARRAY(SELECT roleid FROM pg_auth_members WHERE member = r.oid)
FROM pg_database JOIN pg_tablespace t ON t.oid = dattablespace JOIN pg_roles r ON r.oid = datdba WHERE datname = current_catalog
----
datname name, pg_encoding_to_char name, datcollate text, spcname name, rolname name, array oid[]
|isotherm|UTF8|C|pg_default|alice|{}|

SELECT relname, NULL::pg_catalog.text FROM pg_class WHERE (relname) LIKE 'ev%' UNION ALL SELECT NULL::pg_catalog.text, nspname FROM pg_namespace WHERE substring(nspname, 1, 2) = 'pu' LIMIT 1000
----
relname name, text text
|NULL|public|
|events|NULL|

SELECT table_name, column_name, ordinal_position, is_nullable, data_type, udt_name, character_octet_length, numeric_precision, numeric_precision_radix, numeric_scale, datetime_precision, collation_name
FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 1, 3
----
table_name name, column_name name, ordinal_position integer, is_nullable character varying, data_type character varying, udt_name name, character_octet_length integer, numeric_precision integer, numeric_precision_radix integer, numeric_scale integer, datetime_precision integer, collation_name name
|Order:Lines|Count|1|YES|bigint|int8|NULL|64|2|0|NULL|NULL|
|Order:Lines|user|2|YES|uuid|uuid|NULL|NULL|NULL|NULL|NULL|NULL|
|Order:Lines|ratio|3|YES|double precision|float8|NULL|53|2|NULL|NULL|NULL|
|Order:Lines|at|4|YES|timestamp without time zone|timestamp|NULL|NULL|NULL|NULL|6|NULL|
|customers|id|1|YES|text|text|1073741824|NULL|NULL|NULL|NULL|C|
|customers|name|2|YES|text|text|1073741824|NULL|NULL|NULL|NULL|C|
|customers|since|3|YES|date|date|NULL|NULL|NULL|NULL|0|NULL|
|events|ts|1|YES|timestamp with time zone|timestamptz|NULL|NULL|NULL|NULL|6|NULL|
|events|price|2|YES|numeric|numeric|NULL|NULL|10|NULL|NULL|NULL|
|events|paid|3|YES|boolean|bool|NULL|NULL|NULL|NULL|NULL|NULL|
|events|note|4|YES|text|text|1073741824|NULL|NULL|NULL|NULL|C|

SELECT t.*, table_type FROM pg_tables t JOIN information_schema.tables ON table_name = tablename WHERE schemaname = 'public'
----
schemaname name, tablename name, tableowner name, tablespace name, hasindexes boolean, hasrules boolean, hastriggers boolean, rowsecurity boolean, table_type character varying
|public|Order:Lines|alice|NULL|f|f|f|f|BASE TABLE|
|public|customers|alice|NULL|f|f|f|f|BASE TABLE|
|public|events|alice|NULL|f|f|f|f|BASE TABLE|

SELECT string_agg(word, ',' ORDER BY word) FROM pg_get_keywords() WHERE word <> ALL ('{when,with}'::text[]) AND word > 'w' AND catcode = 'R'
----
string_agg text
|where,window|

-- bind it's
-- bind 1 day
-- bind {1,2}
-- bind t
SELECT quote_literal($1::"pg_catalog"."text"::text), $2::"pg_catalog"."interval"::text, $3::"pg_catalog"."_int4"::text, pg_get_constraintdef(1, $4), pg_get_indexdef(1, 1, $4)
----
$1 text, $2 interval, $3 integer[], $4 boolean, quote_literal text, text text, text text, pg_get_constraintdef text, pg_get_indexdef text
|'it''s'|1 day|{1,2}|NULL|NULL|

SELECT name, context, substr(name, '8') FROM pg_settings WHERE name IN ('jit', 'search_path', 'server_version_num') AND name NOT LIKE ALL (ARRAY['j%', 'x'])
----
name text, context text, substr text
|search_path|user|path|
|server_version_num|internal|version_num|
