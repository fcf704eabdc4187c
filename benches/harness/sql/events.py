"""Events with fields as applications write them, as a table of DuckDB and as records, and the queries over them."""

import hashlib
import uuid
from pathlib import Path

from harness.sql.session import Session

PREFIX = "events/"
CUSTOMERS, USERS, DAYS = 5000, 200_000, 30
# The expression of a key, and the columns that sort like it.
LAYOUTS = {
    "ascending": ("lpad(n::text, 10, '0')", "n"),
    "customer": ("customer || '/' || id", "customer, id"),
}
LISTED = [str(uuid.UUID(hashlib.sha256(f"user {n}".encode()).hexdigest()[:32])) for n in range(0, USERS, USERS // 1000)]
HOURLY, LIST, BY_CUSTOMER = "hours by date_trunc", "list of 1,000 users", "all customers"
QUERIES = {
    HOURLY: "select date_trunc('hour', ts), sum(units) from events group by 1 order by 1",
    "hours by epochs": "select floor(extract(epoch from ts) / 3600) * 3600, sum(units) from events group by 1 order by 1",
    "last hour": "select count(*), sum(units) from events where ts >= '2026-03-30T23:00:00Z'",
    "top customers of a day": "select customer, sum(units) from events"
    " where ts >= '2026-03-15T00:00:00Z' and ts < '2026-03-16T00:00:00Z' group by 1 order by 2 desc, 1 limit 10",
    "distinct users": "select count(distinct user_id) from events",
    LIST: "select count(*), sum(units) from events where user_id in ({})",
    "quoted amounts": "select sum(amount) from events",
    "doubles": "select sum(cost) from events",
    BY_CUSTOMER: "select customer, count(*), sum(units) from events group by 1 order by 1",
}
# The query BY_CUSTOMER as arguments of `isotherm aggregate`.
AGGREGATE = ("--prefix", PREFIX, "--fn", "count,sum", "--value", "json:units", "--group-by", "json:customer")


def with_literals(name: str) -> str:
    return QUERIES[name].format(", ".join(f"'{user}'" for user in LISTED))


def define_macros(duck: Session) -> None:
    # Unlike `random`, a hash does not depend on how the threads share the rows.
    duck.ask("create macro pick(n, salt, choices) as (hash(n * 8 + salt) % choices::ubigint)::bigint")
    duck.ask("create macro named(kind, n) as sha256(kind || ' ' || n)[:32]::uuid")


def create(duck: Session, count: int, layout: str) -> None:
    """Makes the table `events`, in the order of the keys. Both layouts have the same events."""
    define_macros(duck)
    for kind, size in (("customer", CUSTOMERS), ("user", USERS)):
        duck.ask(f"create temp table {kind}s as select i, named('{kind}', i) as name from range({size}) as t(i)")
    ms = DAYS * 86_400_000
    statement = f"""
        create table events as select
            n,
            {"md5(n::text)" if layout == "customer" else "null"}::uuid as id,
            timestamp '2026-03-01' + to_milliseconds((n * {ms} + pick(n, 0, {ms})) // {count}) as ts,
            customers.name as customer,
            users.name as user_id,
            (1 + pick(n, 1, 1000))::integer as units,
            (pick(n, 2, 100000)::integer * 0.01)::decimal(9, 2) as amount,
            pick(n, 3, 1000000)::double * 0.0001 * 1.19 as cost,
            pick(n, 4, 10) > 0 as paid
        from range({count}) as t(n)
        join customers on customers.i = floor(pow({CUSTOMERS + 1}, pick(n, 5, 1000000) / 1000000))::bigint - 1
        join users on users.i = pick(n, 6, {USERS})
        order by {LAYOUTS[layout][1]}
    """
    duck.ask(" ".join(statement.split()))
    duck.ask("checkpoint")


def write(duck: Session, layout: str, path: Path) -> None:
    rows = f"""
        select '{PREFIX}' || {LAYOUTS[layout][0]}, concat(
            '{{"ts":"', strftime(ts, '%Y-%m-%dT%H:%M:%S.%gZ'), '","customer":"', customer, '","user_id":"', user_id,
            '","units":', units, ',"amount":"', amount, '","cost":', cost, ',"paid":', paid, '}}')
        from events
    """
    export(duck, rows, path)


def export(duck: Session, rows: str, path: Path) -> None:
    """Each line has a key, a tab and a JSON record. DuckDB keeps the order of the tables."""
    duck.ask(f"copy ({' '.join(rows.split())}) to '{path}' (format csv, header false, delimiter '\\t', quote '')")
