"""The lines between the tests and a driver: JSON, with tagged objects for what JSON cannot say exactly."""

import json
from decimal import Decimal


class Tagged:
    """An operation, or a time for a query, which the driver builds in the way of its language."""

    def __init__(self, tag, content):
        self.tag, self.content = tag, content


def tag(value):
    match value:
        case bool() | str() | None:
            return value
        case int():
            return {"$int": str(value)}
        case Decimal():
            return {"$decimal": str(value)}
        case float():
            return {"$float": repr(value).replace("inf", "Infinity")}
        case bytes():
            return {"$bytes": value.hex()}
        case Tagged():
            return {value.tag: tag(value.content)}
        case dict():
            return {name: tag(one) for name, one in value.items()}
    return [tag(one) for one in value]


def encode(value):
    return json.dumps(tag(value)) + "\n"


def decode(line, more_tags=None):
    tags = {"$int": int, "$decimal": Decimal, "$float": float, "$bytes": bytes.fromhex, **(more_tags or {})}

    def untag(fields):
        name = next(iter(fields), None)
        return tags[name](fields[name]) if name in tags else fields

    return json.loads(line, object_hook=untag)
