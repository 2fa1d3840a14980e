"""Usage: sdk.py TESTS DOCUMENT

Runs the directory `tests/sdk` of a release, and validates the responses against the OpenAPI document of that release.
By themselves the tests use the document that the daemon serves, which would hide a change that is documented.
"""

import json
import os
import runpy
import sys
from pathlib import Path
from typing import Any


def allow_further_fields(schema: dict[str, Any]) -> dict[str, Any]:
    """The document lets a later release add fields to a response. The tests refuse them unless a schema says so."""
    return {"additionalProperties": {}, **schema} if "properties" in schema else schema


def main(tests: str, document: str) -> None:
    sys.path.insert(0, tests)
    import lab

    lab.CONTRACT = lab.Contract(json.loads(Path(document).read_text(), object_hook=allow_further_fields))
    lab.manager, lab.worker = lab.connect(lab.MANAGER_ADDRESS), lab.connect(os.environ["WORKER_HOST"])
    runpy.run_path(tests, run_name="__main__")


if __name__ == "__main__":
    main(*sys.argv[1:])
