"""What programs can use of the packages only grows. The rules of the snapshots are in docs/compatibility.md."""

import dataclasses
import inspect
import os
import re
import types
import typing
from collections.abc import Callable, Iterator

import isotherm_client
import pytest_isotherm

from harness.process import ROOT
from installed import NODE_PROJECT, output

PROTOCOLS = ("__enter__", "__exit__", "__aenter__", "__aexit__")


def check(name: str, current: set[str]) -> None:
    path = ROOT / f"crates/testing/compat/snapshots/{name}.txt"
    recorded = set(path.read_text().splitlines())
    lost = "\n".join(sorted(recorded - current))
    assert not lost, f"released programs rely on these lines of {path}, which were removed or changed:\n{lost}"
    if os.environ.get("ISOTHERM_WRITE_SNAPSHOTS") == "1":
        path.write_text("".join(f"{line}\n" for line in sorted(current)))
    else:
        assert recorded, f"{path} is empty: ISOTHERM_WRITE_SNAPSHOTS=1 writes it"


def shown(kind: object) -> str:
    """Without modules, because a type may move to another."""
    return re.sub(r"(\w+\.)+|~", "", inspect.formatannotation(kind)).replace("NoneType", "None")


def alternatives(kind: object) -> list[str]:
    """Each gets a line, so that a parameter can come to take more."""
    is_union = typing.get_origin(kind) in (types.UnionType, typing.Union)
    return [shown(one) for one in (typing.get_args(kind) if is_union else [kind])]


def of_function(name: str, function: Callable[..., object]) -> Iterator[str]:
    signature = inspect.signature(function)
    parameters = [one for one in signature.parameters.values() if one.name != "self"]
    yield f"{name}: requires ({', '.join(one.name for one in parameters if one.default is one.empty)})"
    for at, one in enumerate(parameters):
        place = "option" if one.kind is one.KEYWORD_ONLY else f"argument {at} ({one.kind.description})"
        yield from (f"{name}: {place} {one.name} takes {kind}" for kind in alternatives(one.annotation))
        if one.default is not one.empty:
            yield f"{name}: {place} {one.name} defaults to {one.default!r}"
    result = " | ".join(alternatives(signature.return_annotation))
    # The blocking methods carry the signatures of the coroutines that they wrap.
    result = result.replace("AsyncGenerator", "Generator") if name.startswith("Client.") else result
    yield f"{name}: returns {'awaitable ' * inspect.iscoroutinefunction(function)}{result}"


def of_class(name: str, kind: type) -> Iterator[str]:
    yield f"{name}: class"
    # Only the package makes these, so their arguments and fields are its own.
    if name not in ("Operation", "Transaction", "AsyncTransaction") and inspect.isfunction(kind.__init__):
        yield from of_function(f"{name}()", kind.__init__)
        if dataclasses.is_dataclass(kind):
            yield from (f"{name}.{field.name}: is {shown(field.type)}" for field in dataclasses.fields(kind))
    if issubclass(kind, Exception):
        yield from (f"{name}: extends {base.__name__}" for base in kind.__mro__[1:-2])
        yield from (f"{name}.{field}: is {type(value).__name__}" for field, value in vars(kind("")).items())
    for member, value in inspect.getmembers(kind):
        if member.startswith("_") and member not in PROTOCOLS:
            continue
        if isinstance(value, property):
            yield f"{name}.{member}: is {shown(inspect.signature(value.fget).return_annotation)}"
        elif inspect.isfunction(value) or inspect.ismethod(value):
            yield from of_function(f"{name}.{member}", value)


def of_export(name: str, value: object) -> Iterator[str]:
    if inspect.ismodule(value):
        for member, function in inspect.getmembers(value, inspect.isfunction):
            if function.__module__ == value.__name__ and not member.startswith("_"):
                yield from of_function(f"{name}.{member}", function)
    elif inspect.isclass(value):
        yield from of_class(name, value)
    elif inspect.isfunction(value):
        yield from of_function(name, value)
    elif typing.get_origin(value):
        yield from (f"{name}: includes {kind}" for kind in alternatives(value))
    else:
        yield f"{name}: constant"


def test_python_surface_only_grows() -> None:
    exports = {name: getattr(isotherm_client, name) for name in isotherm_client.__all__}
    exports |= {f"pytest_isotherm.{name}": getattr(pytest_isotherm, name) for name in pytest_isotherm.__all__}
    check("python-package", {line for name, value in exports.items() for line in of_export(name, value)})


def test_typescript_surface_only_grows() -> None:
    lines = output("node", "surface.js", "node_modules/isotherm-client/dist/index.d.ts", cwd=NODE_PROJECT)
    check("typescript-package", set(lines.splitlines()))
