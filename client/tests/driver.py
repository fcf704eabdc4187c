"""Executes the calls of the tests with the installed Python package. `driver.ts` does the same for TypeScript.

usage: driver.py blocking|asyncio

A request has an `id`, a `target` that an earlier request returned, a `call`, `args` and `options`. Requests run
concurrently. A reply has the `id`, and a `value`, an `error`, or `handle` for a client or an iterator.
"""

import asyncio
import dataclasses
import inspect
import itertools
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime

import isotherm_client as iso

import wire

IS_BLOCKING = sys.argv[1] == "blocking"
TAGS = {"$op": lambda call: getattr(iso.op, call[0])(*call[1], **call[2]), "$time": datetime.fromisoformat}
targets, tasks, halted = {}, {}, set()


def plain(value):
    match value:
        case iso.IsothermError():
            kinds = [kind.__name__ for kind in type(value).__mro__]
            return {"kinds": kinds, "message": str(value), **plain(vars(value))}
        case TypeError() | ValueError():
            return {"kinds": ["BadArgument"], "message": str(value)}
        case BaseException():
            is_cancelled = isinstance(value, asyncio.CancelledError)
            return {"kinds": ["Cancelled" if is_cancelled else type(value).__name__], "message": str(value)}
        case datetime():
            return value.isoformat(timespec="microseconds").removesuffix("+00:00").rstrip("0").rstrip(".") + "Z"
        case date():
            return value.isoformat()
        case dict():
            return {name: plain(one) for name, one in value.items()}
        case list() | tuple():
            return [plain(one) for one in value]
        case iso.FORGOTTEN:
            return "FORGOTTEN"
        case iso.QueryResult() if value.error:
            return {"error": plain(value.error), "at": value.at}
        case _ if dataclasses.is_dataclass(value):
            return {field.name: plain(getattr(value, field.name)) for field in dataclasses.fields(value)}
    return value


async def run(function, *args, **options):
    if IS_BLOCKING:
        return await asyncio.to_thread(function, *args, **options)
    value = function(*args, **options)
    return await value if inspect.isawaitable(value) else value


def connect(addresses, certs=None, **options):
    credentials = iso.Credentials.from_dir(certs) if certs else None
    return (iso.Client if IS_BLOCKING else iso.AsyncClient)(addresses, credentials=credentials, **options)


async def take(target, count, leave):
    """Leaving is a break out of a loop, which has the only reference to its iterator."""
    find, items = targets.pop if leave else targets.get, []
    if IS_BLOCKING:
        return await asyncio.to_thread(lambda: list(itertools.islice(find(target), count)))
    async for item in find(target):
        items.append(item)
        if len(items) == count:
            break
    return items


async def transaction(client, *steps, **options):
    """Runs steps as the function of a transaction, and returns what each run has read. See cases.txt."""
    runs, loop = [], asyncio.get_running_loop()

    async def function(txn):
        runs.append([])
        for name, args, more in steps:
            if name == "fail":
                raise RuntimeError("the function has failed")
            if name == "copy":
                txn.put(args[1], await run(txn.get, args[0]))
            elif name.startswith("get"):
                runs[-1].append(await run(getattr(txn, name), *args))
            elif name == "once":
                if len(runs) == 1:
                    await run(client.transact, args)
            else:
                getattr(txn, name)(*args, **more)
        return runs

    def blocking(txn):
        return asyncio.run_coroutine_threadsafe(function(txn), loop).result()

    return await run(client.transaction, blocking if IS_BLOCKING else function, **options)


async def count(client, method, key):
    counts = {"acknowledged": 0, "unknown": 0, "not_applied": 0}
    while client not in halted:
        try:
            await run(getattr(client, method), key, 1)
            counts["acknowledged"] += 1
        except iso.OutcomeUnknownError:
            counts["unknown"] += 1
        except iso.NotAppliedError:
            counts["not_applied"] += 1
    return counts


async def together(client, *steps):
    """Begins calls in one turn of the event loop, and returns their outcomes in the order in which they end."""
    ended = []

    async def one(position, name, args, options):
        try:
            async with asyncio.timeout(options.pop("cancel_timeout", None)):
                ended.append([position, await run(getattr(client, name), *args, **options)])
        except iso.IsothermError as error:
            ended.append([position, error])
        except TimeoutError:
            ended.append([position, "cancelled"])

    await asyncio.gather(*(one(position, *step) for position, step in enumerate(steps)))
    return ended


async def execute(target, call, args, options):
    match call:
        case "connect":
            return connect(*args, **options)
        case "cancel":
            return tasks[target].cancel()
        case "take":
            return await take(target, *args)
        case "halt":
            return halted.add(targets[target])
        case "transaction":
            return await transaction(targets[target], *args, **options)
        case "together":
            return await together(targets[target], *args)
        case "count":
            return await count(targets[target], *args)
    return await run(getattr(targets[target], call), *args, **options)


async def answer(number, line):
    try:
        request = wire.decode(line, TAGS)
        value = await execute(request["target"], request["call"], request["args"], request["options"])
        if request["call"] in ("connect", "scan", "watch", "watch_query"):
            targets[number], reply = value, {"handle": True}
        else:
            reply = {"value": plain(value)}
    except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001
        reply = {"error": plain(error)}
    print(wire.encode({"id": number, **reply}), end="", flush=True)
    del tasks[number]


async def main():
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    while line := await asyncio.to_thread(sys.stdin.readline):
        number = wire.decode(line)["id"]
        tasks[number] = asyncio.create_task(answer(number, line))


asyncio.run(main())
