"""A case sets fields of a request, and says what the daemon does with them."""

from dataclasses import dataclass
from enum import Enum
from typing import Any

Object = dict[str, Any]


class Outcome(Enum):
    KEPT = "is accepted without a warning, and inspecting shows it"
    USED = "is accepted without a warning"
    WARNED = "is named in a header, and in the warnings of the body if it has any"
    HEADER_ONLY = "is named in a header only"
    REFUSED = "is refused with a message that names it"


@dataclass(frozen=True)
class Case:
    outcome: Outcome
    fields: Object
    # The text that the warning or the error contains.
    name: str = ""


def nest(path: str, value: Any) -> Object:
    """Returns `{"A": {"B": value}}` for `A.B`."""
    first, _, rest = path.partition(".")
    return {first: nest(rest, value) if rest else value}


def kept(parent: str = "", /, **fields: Any) -> Case:
    return Case(Outcome.KEPT, nest(parent, fields) if parent else fields)


def used(parent: str = "", /, **fields: Any) -> Case:
    return Case(Outcome.USED, nest(parent, fields) if parent else fields)


def warned(path: str, value: Any, name: str = "") -> Case:
    return Case(Outcome.WARNED, nest(path, value), name or path)


def header_only(path: str, value: Any) -> Case:
    return Case(Outcome.HEADER_ONLY, nest(path, value), path)


def refused(path: str, value: Any, name: str = "") -> Case:
    return Case(Outcome.REFUSED, nest(path, value), name or path.rpartition(".")[2])


def merge(base: Any, change: Any) -> Any:
    if not (isinstance(base, dict) and isinstance(change, dict)):
        return change
    return base | {key: merge(base.get(key), value) for key, value in change.items()}


def contains(whole: Any, part: Any) -> bool:
    if isinstance(part, dict):
        return isinstance(whole, dict) and all(contains(whole.get(key), value) for key, value in part.items())
    if isinstance(part, list):
        return isinstance(whole, list) and all(any(contains(item, wanted) for item in whole) for wanted in part)
    return bool(whole == part)
