"""Passes the warnings of SQL to those of Python."""

import inspect
import warnings
from typing import Any

REMEMBERED_MAX = 1000
# Messages contain prefixes and values, so the registry that `warnings.warn` keeps in the program's module would grow for ever.
_shown: dict[Any, Any] = {}


class SqlWarning(UserWarning):
    """The category of the warnings of a statement. Each message begins with its code, such as "empty_table"."""


def warn(message: str) -> None:
    """Names the line of the program that has called the package."""
    frame = inspect.currentframe()
    while frame and frame.f_back and frame.f_globals.get("__name__", "").startswith(f"{__package__}."):
        frame = frame.f_back
    if len(_shown) > REMEMBERED_MAX:
        _shown.clear()
    file, line, names = (frame.f_code.co_filename, frame.f_lineno, frame.f_globals) if frame else (__file__, 0, {})
    warnings.warn_explicit(message, SqlWarning, file, line, names.get("__name__", file), _shown)
