"""Transfers between accounts, beside puts, etcd and PostgreSQL.

A transfer debits one of 10,000 accounts, not below 0, and credits another. The hot account is in every transfer, on
either side, and far from its bound. Every turn checks the total.

Isotherm has the accounts in 8 ranges, and every transfer spans two; its Rust client sends batches. etcd has three
members; a client reads, compares revisions and retries without a pause, and transfers that are unfinished at the end
have no latency. PostgreSQL waits for one of two synchronous standbys; pgbench makes one call per transfer over a Unix
socket, after a second of warm-up. Neither is sharded. Contention slows both down, so the hot account is also shown
with 2 clients.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import banks, loads, peers
from harness.results import CURRENT
from harness.run import Run, Variant

PUT, SPREAD, HOT = "put: Isotherm", "transfer: Isotherm", "hot account: Isotherm"


def variants(run: Run, binary: Path) -> Iterator[Variant]:
    plain, bank, seconds = run.cluster(binary), run.cluster(binary, ranges=1), run.seconds()
    loads.bench(plain, 1, *loads.PUTS)
    banks.isotherm(bank, 1, False)
    yield Variant(PUT, lambda: loads.speed(loads.bench(plain, seconds, *loads.PUTS)))
    yield Variant(SPREAD, partial(banks.isotherm, bank, seconds, False), PUT)
    yield Variant(HOT, partial(banks.isotherm, bank, seconds, True), SPREAD)
    if binary is not run.binaries[CURRENT]:
        return
    wanted = run.text("PEERS", "etcd,postgres").replace(",", " ").split()
    for peer, name in (("etcd", "etcd"), ("postgres", "PostgreSQL")):
        if peer in wanted and peers.available(run, peer):
            turn = banks.Etcd(run).measure if peer == "etcd" else banks.Postgres(run).measure
            turn(1, False)
            yield Variant(f"transfer: {name}", partial(turn, seconds, False), SPREAD)
            yield Variant(f"hot account: {name}", partial(turn, seconds, True), HOT)
            yield Variant(f"hot account: {name}, 2 clients", partial(turn, seconds, True, 2), HOT)


def measure(run: Run) -> None:
    run.alternate(variants)
