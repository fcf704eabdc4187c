"""Metered events, customers and graduated rates, as tables of DuckDB and as records, and the queries over them."""

from pathlib import Path

from harness.sql import events
from harness.sql.session import Session

CUSTOMERS, ACCOUNTS, PLANS, TIERS = 1000, 100_000, 50, 4
# March, and a day on either side. Summer time begins within it.
FIRST_DAY, DAYS = "2026-02-28", 33
METERS = ["requests", "tokens", "storage", "egress", "seats"]
ZONES = [
    "America/Los_Angeles",
    "America/New_York",
    "America/Sao_Paulo",
    "Europe/London",
    "Europe/Berlin",
    "Asia/Kolkata",
    "Asia/Tokyo",
    "Australia/Sydney",
]
START, END = (f"TIMESTAMP '{day}' AT TIME ZONE c.zone" for day in ("2026-03-01", "2026-04-01"))
JOINED = "events e JOIN customers c ON c.id = e.customer"
RANKS = (
    "SELECT account, sum(units) AS used, rank() OVER (ORDER BY sum(units) DESC) AS place"
    " FROM events GROUP BY account ORDER BY place, account"
)


def invoices(customers: str, start: str, end: str) -> str:
    return (
        "WITH used AS (SELECT e.customer, c.plan, e.meter, sum(e.units) AS units"
        f" FROM events e JOIN {customers} c ON c.id = e.customer WHERE e.time >= {start} AND e.time < {end} GROUP BY ALL)"
        " SELECT customer, sum(greatest(least(u.units, r.up_to) - r.above, 0) * r.price)"
        " FROM used u JOIN rates r USING (plan, meter) GROUP BY customer ORDER BY customer"
    )


QUERIES = {
    "all invoices": invoices("customers", START, END),
    "all invoices, periods in a subquery": invoices(
        f"(SELECT c.id, c.plan, {START} AS opens, {END} AS closes FROM customers c)", "c.opens", "c.closes"
    ),
    "days of one zone": "SELECT (e.time AT TIME ZONE 'America/New_York')::date, sum(e.units)"
    " FROM events e GROUP BY 1 ORDER BY 1",
    "days of each customer's zone": "SELECT c.id, (e.time AT TIME ZONE c.zone)::date, sum(e.units)"
    f" FROM {JOINED} GROUP BY 1, 2 ORDER BY 1, 2",
    "top 100 ranks": f"{RANKS} LIMIT 100",
    "all ranks": RANKS,
    "a price for every event": f"SELECT e.customer, sum(e.units * r.price) FROM {JOINED}"
    " JOIN rates r ON r.plan = c.plan AND r.meter = e.meter WHERE r.above = 0 GROUP BY 1 ORDER BY 1",
}


def create(duck: Session, count: int, layout: str, customers: int = CUSTOMERS) -> None:
    """Makes the three tables, each in the order of its keys."""
    events.define_macros(duck)
    ms, meters = DAYS * 86_400_000, len(METERS)
    statements = f"""
        set timezone = 'UTC';
        create temp table accounts as select i, named('account', i) as name from range({ACCOUNTS}) as t(i);
        create table customers as select
            n, named('customer', n) as id, 'plan-' || n % {PLANS} as plan, {ZONES}[1 + pick(n, 0, {len(ZONES)})] as zone
        from range({customers}) as t(n);
        create table rates as select
            n,
            'plan-' || n // {TIERS * meters} as plan,
            {METERS}[1 + n // {TIERS} % {meters}] as meter,
            [0, 10000, 100000, 1000000][1 + n % {TIERS}] as above,
            [10000, 100000, 1000000, null][1 + n % {TIERS}] as up_to,
            ((1 + pick(n, 0, 9999))::integer * 0.0001)::decimal(8, 4) as price
        from range({PLANS * meters * TIERS}) as t(n);
        create table events as select * from (
            select
                t.n,
                {"md5(t.n::text)" if layout == "customer" else "null"}::uuid as id,
                make_timestamptz(epoch_us(date '{FIRST_DAY}') + (t.n * {ms} + pick(t.n, 0, {ms})) // {count} * 1000) as time,
                customers.id as customer,
                accounts.name as account,
                {METERS}[1 + pick(t.n, 1, {meters})] as meter,
                (1 + pick(t.n, 2, 1000))::integer as units
            from range({count}) as t(n)
            join customers on customers.n = floor(pow({customers + 1}, pick(t.n, 3, 1000000) / 1000000))::bigint - 1
            join accounts on accounts.i = pick(t.n, 4, {ACCOUNTS})
        ) order by {events.LAYOUTS[layout][1]};
        checkpoint
    """
    duck.ask(" ".join(statements.split()))


def write(duck: Session, layout: str, path: Path) -> None:
    rows = f"""
        select 'customers/' || printf('%04d', n), json_object('id', id, 'plan', plan, 'zone', zone)::text from customers
        union all select '{events.PREFIX}' || {events.LAYOUTS[layout][0]}, concat(
            '{{"time":"', strftime(make_timestamp(epoch_us(time)), '%Y-%m-%dT%H:%M:%S.%gZ'), '","customer":"', customer,
            '","account":"', account, '","meter":"', meter, '","units":', units, '}}') from events
        union all select 'rates/' || lpad(n::text, 4, '0'),
            json_object('plan', plan, 'meter', meter, 'above', above, 'up_to', up_to, 'price', price::text)::text from rates
    """
    events.export(duck, rows, path)
