"""Sends the same operations to dockerd in swarm mode and to Drover, and compares responses and end states.

Each daemon must be the only node of a cluster for tests: all its objects are removed.
`tests/e2e/swarm/differential.rs` starts both.
"""

import sys
from argparse import ArgumentParser
from collections.abc import Iterable

from cases import CASES
from comparison import PAGE, Report
from daemon import Daemon
from operations import Operation, Pair
from sequences import every_case, random_operations
from tasks import run_with_tasks


def run(pair: Pair, title: str, operations: Iterable[Operation]) -> None:
    pair.clear(*CASES)
    for step, operation in enumerate(operations):
        pair.report.step = f"{title}, step {step}: {operation.verb} {operation.name} {operation.case}"
        pair.apply(operation)
    for kind in CASES:
        pair.compare_state(kind)


def main() -> int | str:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("swarm_socket")
    parser.add_argument("drover_socket")
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=3, help="the number of sequences without tasks")
    parser.add_argument("--task-seeds", type=int, default=1, help="the number of sequences with tasks")
    arguments = parser.parse_args()
    report, first = Report(), arguments.first_seed
    pair = Pair([Daemon(arguments.swarm_socket), Daemon(arguments.drover_socket)], report)

    run(pair, "every case", every_case())
    for seed in range(first, first + arguments.seeds):
        run(pair, f"seed {seed}", random_operations(seed))
    for seed in range(first, first + arguments.task_seeds):
        pair.clear(*CASES)
        run_with_tasks(pair, seed)

    unused = sorted(set(report.patterns) - report.used)
    if report.failures or unused:
        return f"{PAGE.name} lacks {len(report.failures)} differences, and has these that did not occur: {unused}"
    return 0


if __name__ == "__main__":
    sys.exit(main())
