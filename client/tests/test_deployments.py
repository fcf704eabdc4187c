"""The packages work where programs commonly run."""

import socket

from installed import NODE_PROJECT, output, python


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
