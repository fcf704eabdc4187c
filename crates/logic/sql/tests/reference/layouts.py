"""Stores the tables in a cluster, and then changes how they are laid out."""

import json
from collections.abc import Mapping
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from random import Random

from events import DAMAGED, EVENT_HASHES, EVENT_TABLES, EVENTS, TYPES
from harness import resp
from harness.cluster import Cluster, result
from harness.process import require, wait_until
from local import spread_leaders
from tables import (
    CUSTOMERS,
    DENSE,
    INDEXES,
    JOINED,
    LARGE,
    ORDERS,
    TABLES,
    USAGE,
    VISITS,
    Cell,
)
from terms import listed

CACHED = [LARGE, USAGE, *EVENT_TABLES]


def spelling(cell: Cell, random: Random) -> str:
    if isinstance(cell, datetime):
        zone = timezone(timedelta(minutes=random.choice([0, 0, 0, 330, -480])))
        return cell.astimezone(zone).isoformat(random.choice("T ")).replace("+00:00", random.choice(["", "Z", "+00"]))
    if isinstance(cell, bool):
        return json.dumps(cell)
    return str(cell)


def record(row: Mapping[str, Cell], random: Random, is_irregular: bool) -> str:
    """JSON, in which names with dots become objects and arrays."""
    members = {}
    for name in dict.fromkeys(path.split(".")[0] for path in row):
        inner = {path.partition(".")[2]: cell for path, cell in row.items() if path.split(".")[0] == name}
        if all(cell is None for cell in inner.values()):
            members[name] = random.choice(["", "null"])
        elif name not in row:
            members[name] = record(inner, random, is_irregular)
        elif isinstance(row[name], Decimal | bool):
            members[name] = spelling(row[name], random)
        else:
            members[name] = json.dumps(spelling(row[name], random), ensure_ascii=is_irregular and random.random() < 0.5)
    if "0" in members:
        return "[" + ",".join(text or "null" for text in members.values()).removesuffix(",null") + "]"
    is_odd = is_irregular and random.random() < 0.3
    space = " " if is_odd else ""
    pairs = [f"{json.dumps(name, ensure_ascii=is_odd)}{space}:{space}{text}" for name, text in members.items() if text]
    if is_odd:
        random.shuffle(pairs)
    return "{" + f"{space},{space}".join(pairs) + "}"


def hash_of(row: Mapping[str, Cell], random: Random) -> dict[str, str]:
    return {name: spelling(cell, random) for name, cell in row.items() if cell is not None}


def store_hashes(cluster: Cluster, hashes: Mapping[str, Mapping[str, str]]) -> None:
    """In one pipeline, whose short replies fit the buffer of the socket."""
    commands = [
        resp.encode("HSET", key.removeprefix("redis/0/"), *(word for pair in fields.items() for word in pair))
        for key, fields in hashes.items()
    ]
    with resp.connect(cluster.nodes()[0]["redis"]) as connection, connection.makefile("rb") as replies:
        connection.sendall(b"".join(commands))
        for key in hashes:
            reply = replies.readline()
            require(reply.startswith(b":"), f"HSET {key}: {reply!r}")


def in_one_range(cluster: Cluster) -> None:
    random, values = Random(0), dict[str, str]()
    for table in [*TABLES, *JOINED]:
        # The nearest keys that are not part of the table.
        values |= {table.name + end: '{"qty":1,"price":1}' for end in ["", ".", "0"]}
        match table.form:
            case "hash":
                store_hashes(cluster, {key: hash_of(row, random) for key, row in table.rows.items()})
            case "plain":
                values |= {key: spelling(row["_value"], random) for key, row in table.rows.items()}
            case "json":
                values |= {key: record(row, random, table.is_irregular(key)) for key, row in table.rows.items()}
    values |= {key: events.record(key) for events in (EVENTS, DAMAGED) for key in events.keys}
    store_hashes(cluster, {key: {name: row[name].text for name in row} for key, row in EVENT_HASHES.rows.items()})
    file = cluster.dir / "rows.jsonl"
    file.write_text("".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in values.items()))
    cluster.run("import", file)


def with_columns(cluster: Cluster) -> None:
    """Caches every field, so that a query that is repeated alone reads columns too."""
    fields = {table.name: list(TYPES) for table in EVENT_TABLES}
    for one in (LARGE, USAGE):
        fields[one.name] = [f'"{column.name}"' if " " in column.name else column.name for column in one.columns]
    for table, names in fields.items():
        counts = listed(*(f"count({name})" for name in names))
        # The broken rows fail the statement only after the leaders have read all.
        result(cluster.start("sql", f'SELECT {counts} FROM "{table}"'), 2 if table == DAMAGED.name else 0)


def in_many_ranges(cluster: Cluster) -> None:
    """Among them are an empty range, one with a single row, and those that two tables share."""
    bounds = [table.keys[len(table.keys) * share // 100] for table in TABLES for share in (10, 60)]
    bounds += [EVENTS.keys[1500], EVENTS.keys[3000], DAMAGED.keys[500], EVENT_HASHES.keys[40]]
    bounds += [USAGE.keys[50], VISITS.keys[40], CUSTOMERS.keys[8]]
    for key in [*bounds, DENSE.keys[1], ORDERS.keys[150], ORDERS.keys[150] + "!", ORDERS.keys[151], "large/京/"]:
        cluster.run("range", "split", key)
    spread_leaders(cluster, [DENSE.keys[-1], LARGE.keys[-1], ORDERS.keys[-1]])


def with_indexes(cluster: Cluster) -> None:
    for number, (table, value, group) in enumerate(INDEXES):
        source = "field" if table.form == "hash" else "json"
        flags = ["--prefix", f"{table.name}/", "--fn", "count,sum,min,max,stddev"]
        flags += ["--value", "text" if value == "_value" else f"{source}:{value}"]
        if group:
            flags += ["--group-by", "split:/:2" if group == "_key" else f"{source}:{group}"]
        cluster.run("index", "create", f"index{number}", *flags)
    wait_until("the indexes are ready", lambda: all(i["state"] == "ready" for i in cluster.run("index", "list")), 60)
