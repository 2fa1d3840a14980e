"""Usage: sdk.py TESTS DOCUMENT

Runs the directory `tests/sdk` of a release, and validates the responses against the OpenAPI document of that release.
By themselves the tests use the document that the daemon serves, which would hide a change that is documented.
"""

import json
import os
import runpy
import sys
import unittest
from pathlib import Path
from typing import Any

# The changelog names these changes of the API. Empty both lists after a release.
CHANGED_TESTS = [
    "test_manager_inspects_the_paths_of_a_worker",
    "test_worker_leaves_manages_a_cluster_and_joins_again",
    "test_written_path_and_salt_outlive_the_services_of_a_stack",
]
# Only those tests call them.
UNTESTED_OPERATIONS = [
    "POST /drover/host-paths",
    "POST /drover/host-paths/node",
    "GET /drover/stacks/{name}/project",
    "GET /drover/nodes/{id}/retirement",
    "POST /drover/nodes/{id}/leave",
    "DELETE /nodes/{id}",
    "POST /swarm/init",
    "POST /swarm/join",
    "POST /swarm/leave",
    "GET /swarm/unlockkey",
    "POST /drover/swarm/backup",
    "POST /drover/swarm/restore",
    "POST /drover/backups/restore-state",
    "POST /drover/backups/restore",
]


class Loader(unittest.TestLoader):
    """Leaves out the tests of what has changed on purpose."""

    def getTestCaseNames(self, testCaseClass: type[unittest.TestCase]) -> list[str]:
        return [name for name in super().getTestCaseNames(testCaseClass) if name not in CHANGED_TESTS]


def allow_further_fields(schema: dict[str, Any]) -> dict[str, Any]:
    """The document lets a later release add fields to a response. The tests refuse them unless a schema says so."""
    return {"additionalProperties": {}, **schema} if "properties" in schema else schema


def main(tests: str, document: str) -> None:
    sys.path.insert(0, tests)
    import lab

    lab.CONTRACT = lab.Contract(json.loads(Path(document).read_text(), object_hook=allow_further_fields))
    lab.manager, lab.worker = lab.connect(lab.MANAGER_ADDRESS), lab.connect(os.environ["WORKER_HOST"])
    for operation in lab.CONTRACT.operations:
        operation.is_covered |= operation.name in UNTESTED_OPERATIONS
    setattr(unittest, "TestLoader", Loader)
    runpy.run_path(tests, run_name="__main__")


if __name__ == "__main__":
    main(*sys.argv[1:])
