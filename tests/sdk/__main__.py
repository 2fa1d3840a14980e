"""Tests with the Docker SDK for Python, on the manager of a lab with one worker.

`tests/e2e/api/python_sdk.rs` starts them. The run also fails if an operation of the OpenAPI document was never validated.
"""

import sys
import unittest
from pathlib import Path

from lab import CONTRACT

# It succeeds only after a restart of the daemon, and has no body; see `tests/e2e/repair/runbooks/locked_manager.rs`.
NOT_COVERED = ["POST /swarm/unlock"]
# These need a dockerd. `tests/e2e/swarm/swarm_import` validates them with `checked_request.py`.
DOCKERD_PATH = "/drover/nodes/{id}/dockerd"


def main() -> int | str:
    tests = unittest.TestLoader().discover(str(Path(__file__).parent))
    if not unittest.TextTestRunner(verbosity=2).run(tests).wasSuccessful():
        return 1
    missing = [name for name in CONTRACT.uncovered() if name not in NOT_COVERED and DOCKERD_PATH not in name]
    if missing:
        return f"no test in tests/sdk receives a successful response to: {', '.join(missing)}"
    return 0


if __name__ == "__main__":
    sys.exit(main())
