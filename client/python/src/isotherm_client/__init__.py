"""The Python client of Isotherm: `Client` blocks, and `AsyncClient` has the same methods for asyncio."""

from . import op
from ._asyncio import AsyncClient
from ._blocking import Client, Transaction
from ._credentials import Credentials
from ._errors import (
    AccessDeniedError,
    GuardFailedError,
    IncompleteBatchError,
    IsothermError,
    NotAppliedError,
    OutcomeUnknownError,
    SnapshotTooOldError,
    UnavailableError,
)
from ._execute import Executed, Statement
from ._insert import RowOutcome
from ._reads import Entry
from ._sql import Parameter, QueryResult, QueryWarning
from ._transaction import AsyncTransaction
from ._values import FORGOTTEN, Duration, Key, Value
from ._warnings import SqlWarning
from ._watch import Change, Changes
from ._writes import Committed
from .op import Operation

__all__ = [
    "FORGOTTEN",
    "AccessDeniedError",
    "AsyncClient",
    "AsyncTransaction",
    "Change",
    "Changes",
    "Client",
    "Committed",
    "Credentials",
    "Duration",
    "Entry",
    "Executed",
    "GuardFailedError",
    "IncompleteBatchError",
    "IsothermError",
    "Key",
    "NotAppliedError",
    "Operation",
    "OutcomeUnknownError",
    "Parameter",
    "QueryResult",
    "QueryWarning",
    "RowOutcome",
    "SnapshotTooOldError",
    "SqlWarning",
    "Statement",
    "Transaction",
    "UnavailableError",
    "Value",
    "op",
]
