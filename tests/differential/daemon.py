"""A client of one daemon, which replaces what is random in its responses."""

import http.client
import json
import re
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

Json = Any

API_VERSION = "1.51"
WAIT_SECONDS = 120
POLL_SECONDS = 0.05
ID = re.compile(r"\b[a-z0-9]{25}\b")
REFERENCE = re.compile(r"<(\w+)/([\w.-]+)>")
UNKNOWN_ID = "0" * 25
# These depend on the time, the host or the order of allocations. Only their presence is compared.
VARIABLE = {"CreatedAt", "UpdatedAt", "Created", "Version", "Addr", "Description", "JobStatus"}
VARIABLE |= {"com.docker.network.driver.overlay.vxlanid_list"}
ALLOCATED_ADDRESS = re.compile(r"\b10\.0\.\d+\.")
ALLOCATED_PORTS = range(30000, 32768)


@dataclass
class Response:
    status: int
    body: Json

    @property
    def is_success(self) -> bool:
        return self.status < 300


def eventually(condition: str, poll: Callable[[], Any]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not poll():
        assert time.monotonic() < deadline, f"{condition}: not within {WAIT_SECONDS} s"
        time.sleep(POLL_SECONDS)


class Daemon:
    """In requests and in normalized responses, `<secrets/a>` stands for the id of the secret `a`."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.ids: dict[str, str] = {}
        self.references: dict[str, str] = {}
        self.remember("nodes", "self", self.get("/nodes")[0]["ID"])
        eventually("the ingress network exists", lambda: self.send("GET", "/networks/ingress").is_success)
        self.remember("networks", "ingress", self.get("/networks/ingress?scope=swarm")["Id"])

    def remember(self, kind: str, name: str, object_id: str) -> None:
        self.ids[f"<{kind}/{name}>"] = object_id
        self.references[object_id] = f"<{kind}/{name}>"

    def resolve(self, text: str) -> str:
        return REFERENCE.sub(lambda match: self.ids.get(match[0], UNKNOWN_ID), text)

    def send(self, method: str, path: str, body: Json = None) -> Response:
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(WAIT_SECONDS)
            connection.sock.connect(self.path)
            text = None if body is None else self.resolve(json.dumps(body))
            connection.request(method, f"/v{API_VERSION}{self.resolve(path)}", text, {"Content-Type": "application/json"})
            response = connection.getresponse()
            return Response(response.status, json.loads(response.read() or "null"))

    def get(self, path: str) -> Json:
        response = self.send("GET", path)
        assert response.is_success, f"GET {path} at {self.path}: {response}"
        return response.body

    def normalize(self, value: Json) -> Json:
        if isinstance(value, str):
            return ALLOCATED_ADDRESS.sub("10.0.N.", ID.sub(lambda match: self.references.get(match[0], "<id>"), value))
        if isinstance(value, list):
            return [self.normalize(item) for item in value]
        if not isinstance(value, dict):
            return value
        fields = {key: "<variable>" if key in VARIABLE else self.normalize(item) for key, item in value.items()}
        if fields.get("PublishedPort", 0) in ALLOCATED_PORTS:
            fields["PublishedPort"] = "<allocated>"
        if "VirtualIPs" in fields:
            fields["VirtualIPs"].sort(key=str)
        if "MaxFailureRatio" in fields:
            # Swarm stores its defaults, where Drover keeps the omission.
            fields["FailureAction"] = fields.get("FailureAction") or "pause"
            fields["Order"] = fields.get("Order") or "stop-first"
        # Without tasks, it depends on the moment. The sequences with tasks compare the results of updates.
        fields.pop("UpdateStatus", None)
        return fields
