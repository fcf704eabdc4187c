"""What only the Python package has."""

import asyncio
import json
import pickle
import re
import shutil
import sys
import warnings
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from importlib import metadata
from pathlib import Path
from uuid import UUID

import isotherm_client
import numpy
import pandas
import pytest
from isotherm_client import AsyncClient, Client, Credentials, GuardFailedError, op

from harness.process import ROOT, wait_until
from installed import PACKAGES, output, python

PEM = b"-----BEGIN CERTIFICATE-----"


def test_the_installed_package_is_tested():
    assert isotherm_client.__file__.startswith(str(PACKAGES))
    assert "isotherm_client/py.typed" in map(str, metadata.files("isotherm-client"))


def test_oldest_libraries_are_the_lower_bounds():
    bounds = {requirement.replace(">=", "==") for requirement in metadata.requires("isotherm-client")}
    assert bounds and bounds <= set((ROOT / "client/tests/oldest.txt").read_text().splitlines())


def test_both_clients_have_the_same_methods():
    blocking, other = ({name for name in dir(kind) if not name.startswith("_")} for kind in (Client, AsyncClient))
    assert blocking == other


@pytest.mark.parametrize("libraries", ["newest", "oldest"])
def test_program_can_also_use_stubs_of_its_own(tmp_path, addresses, prefix, libraries):
    """They are from another version of kv.proto, and in a folder without __init__.py, as protoc leaves them."""
    shutil.copytree(ROOT / "crates/proto/proto/isotherm/v1", tmp_path / "isotherm/v1")
    with (tmp_path / "isotherm/v1/kv.proto").open("a") as proto:
        proto.write("message OfAnotherVersion {}\n")
    output(
        python("oldest")[0], "-m", "grpc_tools.protoc", "-I.", "--python_out=.", "isotherm/v1/kv.proto", cwd=tmp_path
    )
    (tmp_path / "program.py").write_text(
        "import isotherm_client\nfrom isotherm.v1 import kv_pb2\nkv_pb2.OfAnotherVersion()\n"
        f"print(isotherm_client.Client({addresses}).increment({prefix!r}))"
    )
    interpreter, env = python(libraries)
    assert output(interpreter, "-W", "error", tmp_path / "program.py", env=env) == "1\n"


def test_values_have_the_types_of_python(direct, prefix):
    day, moment = date(2026, 3, 1), datetime(2026, 3, 1, 12, 30, 0, 1, UTC)
    direct.put(prefix, {"day": day, "moment": moment, "price": Decimal("1.10")}, ttl=timedelta(hours=1))
    result = direct.query(f'SELECT day::DATE AS d, moment::TIMESTAMP AS m, price FROM "{prefix}" WHERE day = $1', day)
    assert result.records() == [{"d": day, "m": moment, "price": Decimal("1.1")}]
    [entry] = direct.scan(prefix)
    assert (entry.key, str(entry.json()["price"])) == (prefix, "1.10")


def test_values_of_common_libraries_are_converted(direct, prefix):
    name, large = UUID(int=7), 2**63 - 1
    given = [name, numpy.int64(large), numpy.float32(0.1), numpy.bool_(True), pandas.NaT, pandas.NA]
    expected = [str(name), large, Decimal("0.1"), True, None, None]
    direct.put(prefix, {"values": given}, ttl=numpy.int64(3600))
    assert direct.get_json(prefix) == {"values": expected}
    assert direct.query("SELECT $1, $2, $3, $4, $5, $6", *given).rows == [tuple(expected)]
    assert direct.increment(prefix + "n", numpy.int32(5)) == 5
    # NumPy counts it among the integers, but its unit would be lost.
    with pytest.raises(TypeError, match="timedelta64"):
        direct.put(prefix, [numpy.timedelta64(1, "ns")])


def test_records_with_floats_suit_the_json_module(direct):
    records = direct.query("SELECT 9007199254740993 AS n, 0.5 AS half, '1' AS word").records(floats=True)
    assert json.dumps(records) == '[{"n": 9007199254740993, "half": 0.5, "word": "1"}]'


def test_sql_warning_names_the_line_of_the_program(addresses, direct, prefix):
    direct.put(prefix, {"tags": []})
    statement = f'SELECT length(tags) FROM "{prefix}"'

    async def main():
        async with AsyncClient(addresses) as client:
            return await client.query(statement)

    with pytest.warns(UserWarning, match="^array_length: ") as caught:
        assert direct.query(statement).rows == asyncio.run(main()).rows == [(2,)]
    assert [one.filename for one in caught if one.category is isotherm_client.SqlWarning] == [__file__] * 2


def test_live_query_does_not_repeat_its_sql_warning(direct, prefix):
    direct.put(prefix, {"tags": []})
    results = direct.watch_query(f'SELECT count(*), sum(length(tags)) FROM "{prefix}"')
    with pytest.warns(UserWarning, match="array_length"):
        next(results)
    direct.put(prefix + "2", {"tags": [1]})
    with warnings.catch_warnings(action="error", category=isotherm_client.SqlWarning):
        assert next(results).warnings[0].code == "array_length"
    results.close()


def test_failed_live_result_raises_in_place_of_its_rows(direct, prefix):
    direct.put(prefix, {"units": "many"})
    results = direct.watch_query(f'SELECT sum(units) FROM "{prefix}"')
    failed = next(results)
    for read in (lambda: failed.rows, failed.records, failed.to_pandas):
        with pytest.raises(isotherm_client.NotAppliedError, match="'many' is no number"):
            read()
    assert "many" in repr(failed)
    results.close()


def test_result_becomes_a_frame(direct, prefix):
    direct.batch([op.put(prefix + "1", {"name": "a", "n": Decimal("0.1")}), op.put(prefix + "2", {"name": "b"})])
    result = direct.query(f'SELECT name, n FROM "{prefix}"')
    assert result.to_pandas().to_dict("list") == {"name": ["a", "b"], "n": [Decimal("0.1"), None]}
    assert result.to_pandas(floats=True)["n"].dtype == "float64"
    assert list(direct.query(f'SELECT name, n FROM "{prefix}" WHERE n > 5').to_pandas().columns) == ["name", "n"]


def test_missing_pandas_is_explained(direct, monkeypatch):
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(ModuleNotFoundError, match="pip install pandas"):
        direct.query("SELECT 1").to_pandas()


def test_errors_can_be_sent_to_another_process(direct, prefix):
    with pytest.raises(GuardFailedError) as raised:
        direct.transact([op.get(prefix), op.add(prefix, 1, max=0)])
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (str(copy), copy.reason, copy.position) == (str(raised.value), "ABOVE_MAX", 1)


def test_blocking_client_works_inside_of_an_event_loop(direct, prefix):
    async def notebook():
        direct.transaction(lambda txn: txn.put(prefix, txn.get(prefix) or "x"))
        return [entry.value for entry in direct.scan(prefix)]

    assert asyncio.run(notebook()) == [b"x"]


def test_concurrent_reads_of_a_function_have_one_timestamp(addresses, direct, prefix):
    async def main():
        async with AsyncClient(addresses) as client:

            async def write():
                for _ in range(20):
                    await client.transact([op.add(prefix, 1), op.add("!" + prefix, 1)])

            writer, pairs = asyncio.create_task(write()), []
            while not writer.done():
                pairs.append(
                    await client.transaction(lambda txn: asyncio.gather(txn.get(prefix), txn.get("!" + prefix)))
                )
            await writer
            return pairs

    assert all(one == other for one, other in asyncio.run(main()))


def test_async_client_belongs_to_one_loop(addresses):
    client = AsyncClient(addresses)
    with asyncio.Runner() as first:
        first.run(client.timestamp())
        with pytest.raises(RuntimeError, match="one for each loop"):
            asyncio.run(client.timestamp())
        with pytest.raises(TypeError, match="async def"):
            first.run(client.transaction(lambda txn: None))
        first.run(client.close())


def test_closing_releases_the_connection_of_an_unfinished_iterator(addresses, prefix):
    def sockets():
        found = set()
        for descriptor in Path("/proc/self/fd").iterdir():
            with suppress(FileNotFoundError):
                found.add(str(descriptor.readlink()))
        return {name for name in found if name.startswith("socket:")}

    async def main():
        # The first asyncio client of a process opens sockets that all share.
        async with AsyncClient(addresses) as first:
            await first.timestamp()
            before = sockets()
            async with AsyncClient(addresses) as client:
                feed = client.watch(prefix)
                await anext(feed)
                opened = sockets() - before
            assert opened
            await asyncio.to_thread(wait_until, "the connection ends", lambda: not opened & sockets(), 15)

    asyncio.run(main())


async def coroutine_function(txn):
    txn.put("t/never", "x")


MISTAKES = {
    "HOST:PORT": lambda db: Client("http://127.0.0.1:7410"),
    "not []": lambda db: Client([]),
    "from_dir": lambda db: Client("127.0.0.1:7410", credentials="certs"),
    "not its path": lambda db: Credentials(ca="ca.crt", token="t"),
    "either a token": lambda db: Credentials(ca=PEM, certificate=PEM),
    "line breaks": lambda db: Credentials(ca=PEM, token="t\n"),
    "no time zone": lambda db: db.query("SELECT $1", datetime(2026, 1, 1)),
    "not JSON compliant": lambda db: db.put("t/never", Decimal("NaN")),
    "rename them": lambda db: db.query("SELECT 1 AS a, 2 AS a").records(),
    "use key_bytes": lambda db: isotherm_client.Entry(b"\xff", b"", 1, None).key,
    "use AsyncClient": lambda db: db.transaction(coroutine_function),
    "has ended": lambda db: db.transaction(lambda txn: txn).put("t/never", "x"),
}


@pytest.mark.parametrize("advice", MISTAKES)
def test_mistakes_are_explained(direct, advice):
    with pytest.raises((TypeError, ValueError, RuntimeError), match=re.escape(advice)):
        MISTAKES[advice](direct)


def test_credentials_do_not_show_their_secrets():
    assert "secret" not in repr(
        [Credentials(ca=PEM, token="secret"), Credentials(ca=PEM, certificate=PEM, key=PEM + b"secret")]
    )
