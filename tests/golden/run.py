"""Runs the commands of a transcript with `docker` or `drover`, and compares their output with it. See README.md."""

import argparse
import difflib
import os
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

COMMAND_SECONDS_MAX = "60"
# The major version of docker whose messages the transcripts have.
DOCKER_VERSION = "28"
INDENT = "  "
VERSION_MARKER = "@ depends on the version of docker"
PRELUDE = """
docker() { command "$CLIENT" "$@"; }
wait_for() { text=$1; shift; until "$@" 2>&1 | grep -q -e "$text"; do sleep 0.05; done; }
"""
# What differs from run to run, in the order of replacement.
REPLACEMENTS = [
    (r"SWM(TKN|KEY)-1-\S+", r"<\1>"),
    (r"\bdrover(?=: | (create|run|swarm) )", "docker"),
    (r"/var/lib/drover-lab/[^/]+", "<lab>"),
    (r"\b([0-9a-f]{64}|[0-9a-z]{25}|[0-9a-f]{12})\b|^[0-9a-z]{12}(?=  | \*|$)", "<id>"),
    (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| \+0000 (UTC|utc))", "<time>"),
    (r"(?i)(less than a|about an?|\d+) (second|minute|hour|day|week|month|year)s?", "<duration>"),
    # Transcripts choose their own addresses from 192.0.2.0/24.
    (r"\b(?!192\.0\.2\.|0\.0\.0\.0|127\.)\d+\.\d+\.\d+\.\d+\b", "<address>"),
    (r"\b(?!0B)[\d.]+[kMG]?B\b", "<size>"),
    (r'"Index": \d+', '"Index": <index>'),
    # The widths of columns depend on all of these.
    (r"(?<=\S)(\s{2,}|\t)", "   "),
]


@dataclass
class Case:
    """A command with its expected output."""

    # Comments and blank lines before the command.
    preface: list[str]
    command: str
    output: list[str] = field(default_factory=list)
    depends_on_version: bool = False
    # Why the output of drover is another one; empty if it is not.
    drover_reason: str = ""
    drover_output: list[str] = field(default_factory=list)

    def lines(self) -> list[str]:
        lines = [*self.preface, f"$ {self.command}"]
        if self.depends_on_version:
            lines.append(VERSION_MARKER)
        lines += self.output
        if self.drover_reason:
            lines += [f"@ drover: {self.drover_reason}", *self.drover_output]
        return lines


def parse(path: Path) -> list[Case]:
    cases: list[Case] = []
    preface: list[str] = []
    for number, line in enumerate(path.read_text().splitlines(), start=1):
        if not line or line.startswith("#"):
            preface.append(line)
        elif line.startswith("$ "):
            cases.append(Case(preface, line[2:]))
            preface = []
        elif cases and line == VERSION_MARKER:
            cases[-1].depends_on_version = True
        elif cases and (reason := re.fullmatch(r"@ drover: (.+)", line)):
            cases[-1].drover_reason = reason[1]
        elif cases and line.startswith((INDENT, "! ", "[exit ")):
            (cases[-1].drover_output if cases[-1].drover_reason else cases[-1].output).extend([*preface, line])
            preface = []
        else:
            sys.exit(f"{path}:{number}: expected a comment, a command, a marker or output; see README.md")
    return cases


def normalize(text: str) -> list[str]:
    lines = [line.rstrip() for line in text.rstrip().splitlines()]
    for pattern, replacement in REPLACEMENTS:
        lines = [re.sub(pattern, replacement, line) for line in lines]
    return lines


def execute(command: str, client: str, directory: str) -> list[str]:
    """Runs a command, and returns its output and its exit status as lines of a transcript."""
    variables = {"CLIENT": client, "HOME": directory, "DOCKER_CONFIG": directory, "DOCKER_BUILDKIT": "0"}
    result = subprocess.run(
        ["timeout", "--verbose", COMMAND_SECONDS_MAX, "sh", "-c", PRELUDE + command],
        cwd=directory,
        env={**os.environ, **variables, "TZ": "UTC", "LC_ALL": "C"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    lines = [line and INDENT + line for line in normalize(result.stdout)]
    lines += [f"! {line}" for line in normalize(result.stderr) if line]
    return lines + [f"[exit {result.returncode}]"] * bool(result.returncode)


def stable_lines(case: Case, lines: list[str]) -> list[str]:
    """Returns what all versions of docker have in common."""
    kept = ("[exit ",) if case.depends_on_version else ("[exit ", INDENT)
    return [line for line in lines if line.startswith(kept)]


def major_version_of_docker() -> str:
    return subprocess.check_output(["docker", "--version"], text=True).split()[2].split(".")[0]


def check(case: Case, actual: list[str], client: str, version: str, update: bool) -> list[str]:
    """Returns the differences from the expected output, or updates it. Only drover updates what both print."""
    is_exception = client == "drover" and bool(case.drover_reason)
    if is_exception and not update and actual == case.output:
        return ["both clients print the same: remove the marker `@ drover`"]
    expected = case.drover_output if is_exception else case.output
    if client == "docker" and version != DOCKER_VERSION:
        expected, actual = stable_lines(case, expected), stable_lines(case, actual)
    elif update and (client == "drover" or case.drover_reason):
        expected[:] = actual
    return list(difflib.unified_diff(expected, actual, "expected", client, lineterm=""))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("client", choices=["docker", "drover"])
    parser.add_argument("transcript", type=Path)
    arguments = parser.parse_args()
    update = bool(os.environ.get("UPDATE_GOLDEN"))
    cases, version, has_failed = parse(arguments.transcript), major_version_of_docker(), False
    with tempfile.TemporaryDirectory() as directory:
        for case in cases:
            actual = execute(case.command, arguments.client, directory)
            if differences := check(case, actual, arguments.client, version, update):
                print(f"{arguments.transcript.name}: $ {case.command}", *differences, "", sep="\n", file=sys.stderr)
                has_failed = True
    if update:
        arguments.transcript.write_text("".join(f"{line}\n" for case in cases for line in case.lines()))
    if has_failed:
        print("tests/golden/README.md describes how to update the expected output", file=sys.stderr)
    return int(has_failed or not cases)


if __name__ == "__main__":
    sys.exit(main())
