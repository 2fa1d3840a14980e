"""Usage: checked_request.py METHOD PATH

Sends a request to `DOCKER_HOST`, validates the response against the OpenAPI document, and prints its body and status.
End-to-end tests use it for the operations that need more than the lab of this directory.
"""

import os
import sys

import docker

from contract import Contract

TIMEOUT_SECONDS = 120


def main(method: str, path: str) -> None:
    api = docker.APIClient(os.environ["DOCKER_HOST"])
    contract = Contract(api.get(f"{api.base_url}/drover/openapi.json", timeout=TIMEOUT_SECONDS).json())
    response = api.request(method, api.base_url + path, timeout=TIMEOUT_SECONDS)
    contract.check(response)
    print(f"{response.text}{response.status_code}", end="")


if __name__ == "__main__":
    main(*sys.argv[1:])
