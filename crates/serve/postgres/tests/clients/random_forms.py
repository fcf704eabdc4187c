"""The grammar of random statements. `{kind}` stands for any form of that kind, and semicolons separate forms.

Rounded and failing values are kinds of their own, which appear only as whole columns. Elsewhere the last digit of a
quotient, or the order in which a server evaluates conditions, would decide which rows there are.
"""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal


def split(**kinds: str) -> dict[str, list[str]]:
    return {kind: [form.strip() for form in forms.split(";")] for kind, forms in kinds.items()}


# These end an expression.
LEAVES = split(
    int="{small}; -3; 0; length(note); units::int; price::bigint",
    number="units; price; discount; 2.5; -0.125",
    text="note; note; meter; customer; {word}::text",
    bool="paid; paid; (price > 30); (meter = 'tokens'); true",
    date="day; day; DATE {day}",
    local="ts::timestamp; day::timestamp; TIMESTAMP {moment}",
    instant="ts; ts; TIMESTAMPTZ {moment}",
    small="1; 2; 3; 7",
    word="''; 'retry'; 'a_b'; ' '; 'e'; 'c1'; 'tokens'; '10'; '9'; 'O''Neill'; 'ï'; E'\\t'",
    pattern=r"'%'; ''; 'a_b'; 'a\_b'; '%\%'; 'r%'; '%e_s'; '%\\%'; 'na_ve _'",
    day="'2026-03-08'; '2026-03-29'; '2026-03-31'; '2026-10-25'",
    moment="{day}; '2026-03-29 02:30'; '2026-10-25 02:30'; '2026-03-08T07:00:00Z'; '2026-03-20 12:00:00.25+05:30'",
    interval="INTERVAL '1 day'; INTERVAL '24 hours'; INTERVAL '1 month'; '90 min'::interval; INTERVAL '-1 week 2 hours'",
    unit="year; quarter; month; week; day; hour; minute; second",
    date_part="year; quarter; month; week; day; dow; isodow; doy; epoch",
    zone="'UTC'; 'Europe/Berlin'; 'America/New_York'; 'Asia/Kolkata'",
    compare="=; <>; <; <=; >; >=",
    no="; NOT",
    direction="; ; DESC; DESC; NULLS FIRST; DESC NULLS LAST",
    partition="; PARTITION BY meter; PARTITION BY paid, customer",
    frame="; ROWS 2 PRECEDING; ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING",
)
# These are other names for one of several kinds, so they add no depth.
CHOICES = split(
    time="{instant}; {instant}; {local}; {date}",
    amount="{number}; {number}; {int}",
    ordered="{amount}; {text}; {time}",
    any="{amount}; {text}; {time}; {bool}",
    total="""count(*); count({any}); count(DISTINCT {any}); sum({amount}); min({ordered}); max({ordered});
        sum({amount}) FILTER (WHERE {bool}); coalesce(sum({amount}), 0) + count(*); round(sum({number}), 1);
        percentile_disc(0.25) WITHIN GROUP (ORDER BY {ordered})""",
    rounded_total="""avg({amount}); stddev({amount}); sum({number}) / nullif(count(*), 0); sum({int}) / {small};
        count(*) / {small}; percentile_cont(0.9) WITHIN GROUP (ORDER BY {amount})""",
    rounded="""{amount} / {small}; {amount} / nullif({number}, 0); ({amount})::float8 / 3; ({number})::real;
        date_part('{date_part}', {time})""",
    failing="""units / discount; price % discount; note::numeric; note::date; note::boolean; (units * 100)::smallint;
        units::int * 10000000; price::numeric(3, 2); substr(note, 1, 400 - units::int); coalesce(units / discount, 0);
        (note::int IS NULL); price::text::int; note::uuid; split_part(note, 'a', units::int % 2)""",
    # A frame of rows needs an order without ties.
    over="OVER ({partition} ORDER BY {ordered} {direction}, e.id {frame})",
    over_peers="OVER ({partition} ORDER BY {any} {direction}); OVER ({partition})",
    window="""row_number() {over}; rank() {over_peers}; dense_rank() {over_peers}; cume_dist() {over_peers};
        ntile({small}) {over}; lag({any}) {over}; lead({number}, {small}, 0) {over}; first_value({any}) {over};
        last_value({any}) {over}; sum({amount}) {over}; sum({amount}) {over_peers}; count({any}) {over}; max({ordered}) {over}""",
)
OPERATIONS = split(
    int="({int} + {int}); ({int} * {small}); ({int} % {small}); abs({int}); length({text}); ({date} - {date}); ({bool})::int",
    number="""({number} + {amount}); ({amount} - {number}); ({number} * {amount}); ({number} % {small}); (- {number});
        abs({number}); round({number}); round({number}, {small}); round({number}, -1); floor({number}); ceil({number});
        ({int})::numeric; price::numeric(12, 2); coalesce({int}, {number}); extract({date_part} FROM {time});
        extract({unit} FROM {instant}); extract(epoch FROM {instant} - {time}); floor(extract(epoch FROM {instant}) / 3600);
        extract(day FROM {instant} - {time}); extract(hour FROM {instant} - {time})""",
    text="""({text} || {text}); ({text} || {int}); lower({text}); upper({text}); trim({text}); rtrim({text}, 'sy');
        substr({text}, {small} - 3); substr({text}, {small} - 2, {small}); substring({text} FROM {small} FOR {small});
        split_part({text}, {word}, {small}); ({int})::text; ({bool})::text; ({time})::text; coalesce({text}, {word});
        to_char({time}, 'YYYY-MM-DD HH24:MI'); to_char({time}, 'Dy DD Mon'); price::text; (discount || 'x');
        round({number}, {small})::text; (units * 0.50)::text; lpad({text}, {small}, {word})""",
    bool="""({bool} AND {bool}); ({bool} OR {bool}); (NOT {bool}); ({any} IS {no} NULL); ({bool} IS {no} TRUE);
        ({bool} = 't'); ({amount} {compare} {amount}); ({number} {compare} '40.5'); ({text} {compare} {text});
        ({text} {compare} {word}); ({time} {compare} {time}); ({time} {compare} {moment});
        ({time} {no} BETWEEN '2026-03-08' AND {moment}); ({amount} {no} BETWEEN 0 AND {amount});
        ({text} {no} LIKE {pattern}); ({text} ILIKE {pattern}); starts_with({text}, {word});
        ({text} {no} IN ({word}, {word})); ({amount} {no} IN (0, 0.05, NULL)); ({text} = ANY(ARRAY[{word}, 'c2']));
        ({text} IS {no} DISTINCT FROM {text}); ({time} IS DISTINCT FROM {time});
        (customer {no} IN (SELECT id FROM customers WHERE plan = 'pro'))""",
    date="({time})::date; ({date} + {small}); ({date} - {small}); make_date(2026, {small}, units::int % 28 + 1)",
    local="""({time})::timestamp; ({instant} AT TIME ZONE {zone}); ({local} + {interval}); ({date} - {interval});
        date_trunc('{unit}', {local})""",
    instant="""({time})::timestamptz; ({local} AT TIME ZONE {zone}); ({instant} + {interval});
        ({instant} - {small} * {interval}); date_trunc('{unit}', {instant}); date_trunc('{unit}', {date});
        date_bin('6 hours', {instant}, {moment}); to_timestamp(1774740000 + 10 * units); greatest({instant}, {time})""",
)
FOR_EVERY_KIND = [
    "CASE WHEN {bool} THEN @ ELSE @ END",
    "CASE meter WHEN 'tokens' THEN @ END",
    "coalesce(@, @)",
    "nullif(@, @)",
    "least(@, @)",
]
# Further leaves, where the customers are joined.
JOINED = {"text": "c.name", "date": "c.since", "bool": "c.active", "number": 'c."Credit Limit"'}
# psycopg sends a string without a type.
PARAMETERS: dict[str, list[object]] = {
    "int": [5, -70_000],
    "number": [Decimal("0.050"), Decimal(-12345)],
    "word": ["", "retry", "c3", "007"],
    "pattern": ["%e%", r"a\_%"],
    "bool": [True, False],
    "date": [date(2026, 3, 29)],
    "local": [datetime.fromisoformat("2026-03-08 02:30")],
    "instant": [datetime(2026, 3, 29, 0, 59, 59, 999_999, UTC)],
    "interval": [timedelta(days=1), timedelta(hours=-1)],
}
