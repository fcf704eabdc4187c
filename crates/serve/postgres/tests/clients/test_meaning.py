"""Statements that mean something else in Isotherm's own dialect, or that depend on the zone of the session."""

import pytest
from compare import ZONES, Alike, answer

TRAPS = [
    "SELECT extract(epoch FROM ts)::bigint / 86400 * 86400, count(*) / 5, -7 / 2 FROM events GROUP BY 1 ORDER BY 1",
    "SELECT upper(name), lower(name), name ILIKE '%ZÜRICH' FROM customers ORDER BY name",
    "SELECT count(*) FROM events WHERE paid = 't'",
    r"SELECT DISTINCT note, 'a_b' LIKE 'a\_b' FROM events WHERE note LIKE 'a\_b' OR note LIKE '%\%' ORDER BY 1",
    'SELECT sum(price), max(units) AS Total, min(units) AS "Least", count(*) + 1, max(day)::text FROM events',
    "SELECT Name, upper(plan), coalesce(plan, ''), CASE WHEN active THEN 1 END, 1, 'a', NULL FROM customers ORDER BY 1",
    "SELECT count(*) FROM Events",
    "SELECT DISTINCT discount FROM events ORDER BY discount DESC",
    'SELECT id, rank() OVER (ORDER BY "Credit Limit" DESC) FROM customers ORDER BY id',
    "SELECT substr(name, -2), substr(name, 0, 3), substring(name FROM 2 FOR 2) FROM customers ORDER BY id",
    "SELECT date_trunc('month', day) AS day, count(*) FROM events GROUP BY day ORDER BY 1, 2",
    "SELECT count(note), count(*) FILTER (WHERE note = ''), count(*) FILTER (WHERE note <> 'retry'), min(note) FROM events",
    "SELECT note, length(note), note || '!', count(*) FROM events GROUP BY note ORDER BY note",
    "SELECT min(ts), max(ts), min(day), max(id) FROM events",
    "SELECT name::varchar(3), 2.5::int, (-2.5)::int, active::text FROM customers ORDER BY id",
    "SELECT round(avg(price), 6), round(stddev(units), 6), percentile_cont(0.5) WITHIN GROUP (ORDER BY units) FROM events",
    "SELECT c.name, count(e.id), sum(price) FROM customers c LEFT JOIN public.events e ON e.customer = c.id GROUP BY 1 ORDER BY 3 DESC",
    "SELECT * FROM (SELECT day FROM events UNION SELECT since FROM customers) AS days ORDER BY 1",
    "SELECT tags->>'region', count(*) FROM events GROUP BY 1 ORDER BY 1",
]
TIMES = [
    "ts::date, ts::timestamp, ts::text, day::timestamptz",
    "date_trunc('hour', ts), date_trunc('day', ts), date_trunc('week', ts), date_trunc('month', day)",
    "extract(hour FROM ts), date_part('dow', ts), extract(epoch FROM ts), extract(epoch FROM day)",
    "ts + interval '1 day', ts + interval '24 hours', ts - interval '1 month', day + 1, day + interval '2 hours'",
    "ts >= '2026-03-29 02:30', ts < '2026-10-25 02:30', ts >= day, ts < TIMESTAMP '2026-11-01 01:30'",
    "ts AT TIME ZONE 'Asia/Tokyo', ts::timestamp AT TIME ZONE 'UTC', to_char(ts, 'YYYY-MM-DD HH24:MI')",
    "ts >= to_timestamp('2026-03-29 03:00:00.000000', 'YYYY-MM-DD HH24:MI:SS.US'), date_bin('1 day', ts, '2026-01-01')",
]


@pytest.mark.parametrize("sql", TRAPS)
def test_trap(alike: Alike, sql: str) -> None:
    alike(lambda server: answer(server, sql))


@pytest.mark.parametrize("zone", ZONES)
@pytest.mark.parametrize("columns", TIMES)
def test_times(alike: Alike, columns: str, zone: str) -> None:
    alike(lambda server: answer(server, f"SELECT {columns} FROM events ORDER BY events.ts, id", zone=zone))
