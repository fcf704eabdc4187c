"""A part of record-load.sh: transactions by unary gRPC, first alone and then beside a watch, as the packages send them.

Usage: record-grpc.py SECONDS NODE
"""

import asyncio
import importlib
import random
import sys
import time
from typing import Any

# The linters run without the libraries of the package.
package = importlib.import_module("isotherm_client")
# `isotherm bench transfer` has written these accounts, and split them into ranges.
PREFIX = "bench-account/"
ACCOUNTS = 10_000
CLIENTS = 64


async def transfers(db: Any, seconds: float) -> None:
    end = time.monotonic() + seconds

    async def client() -> None:
        while time.monotonic() < end:
            payer, payee = (f"{PREFIX}{number:06}" for number in random.sample(range(ACCOUNTS), 2))
            await db.transact([package.op.add(payer, -1, min=0), package.op.add(payee, 1)])

    await asyncio.gather(*(client() for _ in range(CLIENTS)))


async def main(seconds: float, node: str) -> None:
    async with package.AsyncClient([node], timeout=120) as db:
        await transfers(db, seconds / 2)
        writers = asyncio.create_task(transfers(db, seconds / 2))
        async for item in db.watch(PREFIX, snapshot=True):
            if item.resolved is not None and writers.done():
                break
        await writers


asyncio.run(main(float(sys.argv[1]), sys.argv[2]))
