"""Clients for the hosts of the lab, whose responses are validated, and the base class of the tests."""

import io
import os
import tarfile
import time
import unittest
from collections.abc import Callable, Iterable
from typing import Any, TypeVar

import docker
from docker.models.containers import Container
from docker.models.services import Service
from requests import Response

from contract import Contract, Json

T = TypeVar("T")
# The classes of the SDK with a method `remove` have no common base.
Resource = TypeVar("Resource", bound=Any)

IMAGE = "busybox:latest"
WAIT_SECONDS = 60
POLL_SECONDS = 0.05


def send(client: docker.DockerClient, method: str, path: str, **options: Any) -> Response:
    """Sends a request for which the SDK has no method, and raises an exception if it fails."""
    url = f"{client.api.base_url}/v{client.api.api_version}{path}"
    response: Response = client.api.request(method, url, timeout=WAIT_SECONDS, **options)
    response.raise_for_status()
    return response


def connect(address: str, version: str = "auto") -> docker.DockerClient:
    client = docker.DockerClient(address, version=version)
    client.api.hooks["response"].append(CONTRACT.check)
    return client


MANAGER_ADDRESS = os.environ["DOCKER_HOST"]
DOCUMENT: Json = send(docker.DockerClient(MANAGER_ADDRESS), "GET", "/drover/openapi.json").json()
CONTRACT = Contract(DOCUMENT)
manager = connect(MANAGER_ADDRESS)
worker = connect(os.environ["WORKER_HOST"])


def eventually(condition: str, poll: Callable[[], T | None]) -> T:
    """Polls until the result is true, and returns it."""
    deadline = time.monotonic() + WAIT_SECONDS
    while not (result := poll()):
        assert time.monotonic() < deadline, f"{condition}: not within {WAIT_SECONDS} s"
        time.sleep(POLL_SECONDS)
    return result


def pack(files: dict[str, bytes], mode: Any = "w") -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def unpack(chunks: Iterable[bytes]) -> dict[str, bytes]:
    """Returns the regular files of an archive."""
    with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
        files = ((member, archive.extractfile(member)) for member in archive if member.isfile())
        return {os.path.normpath(member.name): file.read() for member, file in files if file}


def running_tasks(service: Service, count: int) -> list[Json]:
    """Waits until a number of tasks of the current spec run, and returns them."""

    def poll() -> list[Json] | None:
        tasks = service.tasks({"desired-state": "running", "_up-to-date": "true"})
        running = [task for task in tasks if task["Status"]["State"] == "running"]
        return running if len(running) == count else None

    return eventually(f"{count} tasks of {service.name} run", poll)


class TestCase(unittest.TestCase):
    """A test whose objects are removed when it ends."""

    def remove_later(self, resource: Resource, **options: Any) -> Resource:
        self.addCleanup(resource.remove, **options)
        return resource

    def create(self, script: str = "sleep 1000", **options: Any) -> Container:
        container = manager.containers.create(IMAGE, ["sh", "-c", script], **options)
        return self.remove_later(container, force=True, v=True)

    def start(self, script: str = "sleep 1000", **options: Any) -> Container:
        container = self.create(script, **options)
        container.start()
        container.reload()
        return container

    def create_service(self, name: str, script: str = "sleep 1000", image: str = IMAGE, **options: Any) -> Service:
        service = manager.services.create(image, ["sh", "-c", script], name=name, init=True, **options)
        label = {"label": f"com.docker.swarm.service.id={service.id}"}

        def is_gone() -> bool:
            return not any(client.api.containers(all=True, filters=label) for client in (manager, worker))

        self.addCleanup(eventually, f"the containers of {name} are removed", is_gone)
        return self.remove_later(service)
