"""Finds differences, and looks them up in the table of docs/swarm-differences.md."""

import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

from daemon import Json

PAGE = Path(__file__).parents[2] / "docs/swarm-differences.md"
ABSENT = "<absent>"


def accepted_patterns() -> list[str]:
    """Returns the code in the last column of the section "API"."""
    section = PAGE.read_text().partition("\n## API\n")[2].partition("\n## ")[0]
    cells = [line.split("|")[-2] for line in section.splitlines() if line.startswith("|")]
    return [pattern for cell in cells for pattern in re.findall("`([^`]+)`", cell)]


def differences(path: str, swarm: Json, drover: Json) -> Iterator[tuple[str, Json, Json]]:
    """Yields the fields that differ. `+` marks a field that only Drover has, `-` one that it lacks, `:null` a null of Swarm."""
    if isinstance(swarm, dict) and isinstance(drover, dict):
        for key in sorted(swarm | drover):
            yield from differences(f"{path}.{key}", swarm.get(key, ABSENT), drover.get(key, ABSENT))
    elif isinstance(swarm, list) and isinstance(drover, list) and len(swarm) == len(drover):
        for items in zip(swarm, drover):
            yield from differences(path, *items)
    elif swarm != drover:
        sign = "+" if swarm == ABSENT else "-" if drover == ABSENT else ""
        suffix = ":null" if swarm is None else ""
        yield sign + path.replace(".PreviousSpec.", ".Spec.") + suffix, swarm, drover


class Report:
    """Prints the first example of each difference that is not accepted."""

    def __init__(self) -> None:
        self.patterns = accepted_patterns()
        self.used: set[str] = set()
        self.failures: set[str] = set()
        self.step = ""

    def matches(self, key: str) -> set[str]:
        return {pattern for pattern in self.patterns if fnmatchcase(key, pattern)}

    def has_new_difference(self, path: str, swarm: Json, drover: Json) -> bool:
        return any(key not in self.failures and not self.matches(key) for key, _, _ in differences(path, swarm, drover))

    def add(self, key: str, swarm: Json, drover: Json) -> None:
        matches = self.matches(key)
        self.used |= matches
        if not matches and key not in self.failures:
            self.failures.add(key)
            print(f"{key} ({self.step})\n  Swarm:  {swarm!s:.400}\n  Drover: {drover!s:.400}", flush=True)

    def compare(self, path: str, swarm: Json, drover: Json) -> None:
        for difference in differences(path, swarm, drover):
            self.add(*difference)
