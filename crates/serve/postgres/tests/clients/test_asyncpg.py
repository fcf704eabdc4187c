"""asyncpg, which takes the types of parameters from the server, and uses only binary formats."""

import asyncio
import io
from collections.abc import Awaitable, Callable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from uuid import UUID

import asyncpg
import pytest
from compare import SLOW, Alike
from rows import EVENTS
from servers import Server

STATEMENTS = [
    ("SELECT * FROM events ORDER BY id", []),
    ("SELECT id FROM events WHERE units > $1 AND paid = $2 ORDER BY id LIMIT $3 OFFSET $4", [900, True, 5, 2]),
    ("SELECT sum(price * $1) FROM events WHERE note LIKE $2", [Decimal("1.19"), "%etry"]),
    (
        "SELECT max(ts) FROM events WHERE ts < $1 AND day = $2",
        [datetime(2026, 3, 29, 1, tzinfo=UTC), date(2026, 3, 29)],
    ),
    ("SELECT date_trunc($1, ts), count(*) FROM events GROUP BY 1 ORDER BY 1", ["week"]),
    ("SELECT date_bin($1, ts, '2026-01-01'), count(*) FROM events GROUP BY 1 ORDER BY 1", [timedelta(hours=36)]),
    ("SELECT name FROM customers WHERE id = ANY($1) ORDER BY 1", [["c2", "c7", None]]),
    ("SELECT count(*) FROM events WHERE discount = ANY($1)", [[Decimal("0.05"), 0]]),
    ("SELECT count(*) FROM events WHERE units <> ALL($1::int[])", [[200, 201]]),
    ("SELECT count(*) FROM events WHERE day = ANY($1)", [[date(2026, 3, 8)]]),
    ("SELECT id::uuid FROM events WHERE id::uuid = ANY($1)", [[UUID(str(EVENTS.rows[0]["id"]))]]),
    ("SELECT count(*) FROM events WHERE $1::text IS NULL OR meter = $1", [None]),
    (
        "SELECT $1::int2, $2::int4, $3::int8, $4::float8, $5::numeric, $6",
        [-1, 2, 2**63 - 1, 0.1, Decimal("1e-30"), "é"],
    ),
]


def pooled(ask: Callable[[asyncpg.Pool], Awaitable[object]]) -> Callable[[Server], object]:
    async def run(server: Server) -> object:
        async with asyncpg.create_pool(server.url, min_size=1, max_size=3, command_timeout=60) as pool:
            return await ask(pool)

    return lambda server: asyncio.run(run(server))


@pytest.mark.parametrize(("sql", "values"), STATEMENTS)
def test_prepared(alike: Alike, sql: str, values: list[object]) -> None:
    async def ask(pool: asyncpg.Pool) -> object:
        async with pool.acquire() as connection:
            statement = await connection.prepare(sql)
            rows = [tuple(row) for row in await statement.fetch(*values)]
            return statement.get_parameters(), statement.get_attributes(), rows, statement.get_statusmsg()

    alike(pooled(ask))


def test_pool_resets_its_connections(alike: Alike) -> None:
    async def ask(pool: asyncpg.Pool) -> object:
        await pool.execute("SET TIME ZONE 'Asia/Tokyo'")
        sql = "SELECT sum(units) FROM events WHERE ts::date = $1"
        return await asyncio.gather(*(pool.fetchval(sql, date(2026, 3, day)) for day in range(1, 13)))

    alike(pooled(ask))


def test_two_cursors(alike: Alike) -> None:
    async def ask(pool: asyncpg.Pool) -> object:
        sql = "SELECT id, price FROM events WHERE meter = $1 ORDER BY id"
        async with pool.acquire() as connection, connection.transaction(isolation="repeatable_read", readonly=True):
            cursor = await connection.cursor(sql, "tokens")
            rows = await cursor.fetch(3)
            rows += [row async for row in connection.cursor(sql, "storage", prefetch=200)]
            skipped = await cursor.forward(50)
            return skipped, [tuple(row) for row in rows + await cursor.fetch(5000)]

    alike(pooled(ask))


def test_copy_after_a_timeout(alike: Alike) -> None:
    async def ask(pool: asyncpg.Pool) -> object:
        with pytest.raises(TimeoutError):
            await pool.fetch(SLOW, timeout=0.3)
        file, sql = io.BytesIO(), "SELECT * FROM customers WHERE plan = $1 ORDER BY id"
        return await pool.copy_from_query(sql, "pro", output=file, format="csv", header=True), file.getvalue()

    alike(pooled(ask))
