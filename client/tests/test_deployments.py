"""The packages work where programs commonly run."""

import socket

import pytest

from installed import NODE_PROJECT, output, python

GEVENT = """
import signal, sys
from isotherm_client import Client
db, prefix = Client(sys.argv[2:]), sys.argv[1]
# Only now, as gunicorn does with --preload.
from gevent import monkey; monkey.patch_all()
import gevent
signal.alarm(60)
feeds = [db.watch_query('SELECT count(*) FROM "" WHERE starts_with(_key, $1)', prefix) for _ in range(20)]
print(sum(next(feed).rows[0][0] for feed in feeds))
viewers = [gevent.spawn(next, feed) for feed in feeds]
gevent.sleep(0)
db.put(prefix, "x")
print(sum(viewer.get().rows[0][0] for viewer in viewers))
db.close()
"""
FORK = """
import os, signal, sys, warnings
import grpc
from isotherm_client import Client
db, key, is_watching = Client(sys.argv[3]), sys.argv[1], sys.argv[2] == "True"
db.increment(key)
feed = db.watch(key)
if is_watching:
    next(feed)
if os.fork() == 0:
    signal.alarm(60)
    warnings.simplefilter("error", RuntimeWarning)
    connect = grpc.insecure_channel
    grpc.insecure_channel = lambda *args: print("connects", end=" ") or connect(*args)
    try:
        print(db.increment(key), flush=True)
    except (RuntimeError, RuntimeWarning) as error:
        print(type(error).__name__, "spawn" in str(error), flush=True)
    db.close()
    os._exit(0)
os.wait()
print(db.increment(key))
db.close()
"""


def test_live_queries_let_other_greenlets_run(addresses, prefix):
    interpreter, env = python("newest")
    assert output(interpreter, "-c", GEVENT, prefix, *addresses, env=env) == "0\n20\n"


@pytest.mark.parametrize("libraries", ["newest", "oldest"])
def test_forked_child_has_connections_of_its_own(addresses, prefix, libraries):
    interpreter, env = python(libraries)
    assert output(interpreter, "-c", FORK, prefix, "False", addresses[0], env=env) == "connects 2\n3\n"


@pytest.mark.parametrize(("libraries", "kind"), [("newest", "RuntimeWarning"), ("oldest", "RuntimeError")])
def test_fork_during_a_call_is_explained(addresses, prefix, libraries, kind):
    interpreter, env = python(libraries)
    assert output(interpreter, "-c", FORK, prefix, "True", addresses[0], env=env) == f"{kind} True\n2\n"


def test_loopback_address_is_not_sent_to_a_proxy(addresses, prefix):
    interpreter, env = python("newest")
    call = f"Client({addresses}).increment({prefix!r})"
    programs = [
        (interpreter, "-c", f"from isotherm_client import *; print({call})"),
        (interpreter, "-c", f"from isotherm_client import *; import asyncio; print(asyncio.run(Async{call}))"),
        ("node", "-e", f"const {{ Client }} = require('isotherm-client'); new {call}.then(String).then(console.log)"),
    ]
    with socket.create_server(("127.0.0.1", 0)) as silent:
        env = {name: value for name, value in env.items() if not name.lower().endswith("_proxy")}
        env["https_proxy"] = f"http://127.0.0.1:{silent.getsockname()[1]}"
        assert [output(*program, env=env, cwd=NODE_PROJECT) for program in programs] == ["1\n", "2\n", "3\n"]
