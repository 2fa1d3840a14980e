"""Sends every field of every request type of the Engine API, and checks that none is ignored in silence.

Usage: main.py MANAGER_SOCKET MANAGER_ADDRESS WORKER_SOCKET WORKER_ADDRESS, for two hosts without a cluster.
"""

import http.client
import itertools
import json
import socket
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import cluster
import containers
from case import Case, Object, Outcome, contains, merge
from completeness import unsent_fields

IMAGE = "drover/whoami"


@dataclass(frozen=True)
class Reply:
    status: int
    warnings: str
    body: Any


class Daemon(http.client.HTTPConnection):
    def __init__(self, path: str) -> None:
        super().__init__("localhost")
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(120)
        self.sock.connect(self.path)

    def call(self, method: str, path: str, body: Object | None = None) -> Reply:
        self.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
        response = self.getresponse()
        text = response.read()
        self.close()
        return Reply(response.status, response.getheader("Warning", ""), json.loads(text) if text.strip() else None)

    def get(self, path: str) -> Any:
        reply = self.call("GET", path)
        assert reply.status == 200, (path, reply)
        return reply.body

    def create(self, path: str, body: Object) -> str:
        reply = self.call("POST", path, body)
        assert reply.status < 300, (path, reply)
        return id_of(reply) if reply.body else ""


def id_of(reply: Reply) -> str:
    return str(next(reply.body[key] for key in ["Id", "ID", "Name"] if key in reply.body))


def failure(case: Case, reply: Reply, inspect: Callable[[Reply], Any]) -> str | None:
    """Returns what contradicts the expected outcome."""
    if case.outcome is Outcome.REFUSED:
        return None if reply.status >= 400 and case.name.lower() in reply.body["message"].lower() else str(reply)
    body = reply.body if isinstance(reply.body, dict) else {}
    in_body = [body[key] or "" for key in ["Warnings", "Warning"] if key in body]
    is_expected = reply.status < 300 and {
        Outcome.WARNED: case.name in reply.warnings and all(case.name in str(text) for text in in_body),
        Outcome.HEADER_ONLY: case.name in reply.warnings and not any(in_body),
    }.get(case.outcome, not reply.warnings)
    if not is_expected:
        return str(reply)
    if case.outcome is Outcome.KEPT and not contains(shown := inspect(reply), case.fields):
        return f"inspecting shows {shown}"
    return None


class Run:
    def __init__(self, daemon: Daemon) -> None:
        self.daemon = daemon
        self.failures: list[str] = []
        self.sent: dict[str, list[Object]] = {}
        self.numbers = itertools.count()

    def name(self) -> str:
        return f"object{next(self.numbers)}"

    def send(
        self, route: str, path: str, base: Object, case: Case, inspect: Callable[[Reply], Any] = lambda _: None
    ) -> None:
        body = merge(base, case.fields)
        self.sent.setdefault(route, []).append(body)
        if problem := failure(case, self.daemon.call("POST", path, body), inspect):
            self.failures.append(
                f"POST {route} {json.dumps(case.fields)}\n  expected: {case.outcome.value}\n  {problem}"
            )

    def container(self) -> str:
        return self.daemon.create("/containers/create", {"Image": IMAGE})

    def version(self, path: str) -> int:
        return int(self.daemon.get(path)["Version"]["Index"])


def check_containers(run: Run) -> None:
    daemon, network = run.daemon, containers.NETWORK
    pools = [{"Subnet": "10.9.0.0/24"}, {"Subnet": "fd00:9::/64"}]
    daemon.create("/networks/create", {"Name": network, "EnableIPv6": True, "IPAM": {"Config": pools}})
    daemon.create("/containers/create?name=other", {"Image": IMAGE})
    daemon.create("/containers/other/start", {})

    def as_created(container: str) -> Object:
        shown = daemon.get(f"/containers/{container}/json")
        endpoints = shown["NetworkSettings"]["Networks"]
        rest = {"NetworkingConfig": {"EndpointsConfig": endpoints}, "EndpointConfig": endpoints.get(network)}
        return dict(shown["Config"] | {"HostConfig": shown["HostConfig"]} | rest)

    for case in containers.CREATE:
        run.send(
            "/containers/create", "/containers/create", {"Image": IMAGE}, case, lambda reply: as_created(id_of(reply))
        )
    for case in containers.UPDATE:
        new = run.container()
        run.send(
            "/containers/{id}/update", f"/containers/{new}/update", {}, case, lambda _: as_created(new)["HostConfig"]
        )
    for case in containers.CONNECT:
        new = run.container()
        run.send(
            "/networks/{id}/connect",
            f"/networks/{network}/connect",
            {"Container": new},
            case,
            lambda _: as_created(new),
        )
    for case in containers.DISCONNECT:
        run.send("/networks/{id}/disconnect", f"/networks/{network}/disconnect", {"Container": new}, case)
    for case in containers.COMMIT:
        run.send(
            "/commit",
            f"/commit?container={new}",
            {},
            case,
            lambda reply: daemon.get(f"/images/{id_of(reply)}/json")["Config"],
        )
    command = {"Cmd": ["/drover", "--version"], "Tty": True}
    for case in containers.EXEC:
        run.send("/containers/{id}/exec", "/containers/other/exec", command, case)
    for case in containers.EXEC_START:
        run.send("/exec/{id}/start", f"/exec/{daemon.create('/containers/other/exec', command)}/start", {}, case)
    for kind, cases in [("volumes", containers.VOLUME), ("networks", containers.NETWORK_CREATE)]:
        for case in cases:
            path = f"/{kind}/create"
            run.send(path, path, {"Name": run.name()}, case, lambda reply: daemon.get(f"/{kind}/{id_of(reply)}"))


def check_objects(run: Run, kind: str, base: Object, on_create: list[Case], on_update: list[Case]) -> None:
    daemon, create = run.daemon, f"/{kind}/create"
    for case in on_create:
        run.send(
            create,
            create,
            base | {"Name": run.name()},
            case,
            lambda reply: daemon.get(f"/{kind}/{id_of(reply)}")["Spec"],
        )
    for case in on_update:
        spec = base | {"Name": run.name()} | {key: value for key, value in case.fields.items() if key == "Mode"}
        path = f"/{kind}/{daemon.create(create, spec)}"
        run.send(
            f"/{kind}/{{id}}/update",
            f"{path}/update?version={run.version(path)}",
            spec,
            case,
            lambda _: daemon.get(path)["Spec"],
        )


def check_cluster(run: Run) -> None:
    daemon, content = run.daemon, {"Data": "YQ=="}
    daemon.create("/networks/create", {"Name": cluster.OVERLAY, "Driver": "overlay"})
    secret, config = (daemon.create(f"/{kind}s/create", content | {"Name": kind}) for kind in ["secret", "config"])
    # No node fits, so that nothing runs.
    template = {"ContainerSpec": {"Image": IMAGE}, "Placement": {"Constraints": ["node.labels.missing==a"]}}
    cases = cluster.service(secret, config)
    check_objects(run, "services", {"TaskTemplate": template}, cases, cases)
    for kind in ["secrets", "configs"]:
        check_objects(run, kind, content, cluster.SECRET, cluster.SECRET_UPDATE)
    node = f"/nodes/{daemon.get('/info')['Swarm']['NodeID']}"
    for route, path, cases in [("/nodes/{id}", node, cluster.NODE), ("/swarm", "/swarm", cluster.SWARM)]:
        for case in cases:
            spec = daemon.get(path)["Spec"]
            run.send(
                f"{route}/update",
                f"{path}/update?version={run.version(path)}",
                spec,
                case,
                lambda _: daemon.get(path)["Spec"],
            )
    for case in cluster.UNLOCK:
        run.send("/swarm/unlock", "/swarm/unlock", {}, case)
    for case in cluster.AUTH:
        run.send("/auth", "/auth", cluster.AUTH[0].fields, case)


def main(manager_socket: str, manager_address: str, worker_socket: str, worker_address: str) -> None:
    manager = Daemon(manager_socket)
    run = Run(manager)
    for case in cluster.init(manager_address):
        run.send("/swarm/init", "/swarm/init", {"AdvertiseAddr": manager_address}, case)
    run.daemon = Daemon(worker_socket)
    for case in cluster.join(worker_address, manager_address, manager.get("/swarm")["JoinTokens"]["Worker"]):
        run.send("/swarm/join", "/swarm/join", {}, case)
    run.daemon = manager
    check_containers(run)
    check_cluster(run)
    run.failures += (f"no case for {field}" for field in unsent_fields(manager.get("/drover/openapi.json"), run.sent))
    print(f"{sum(map(len, run.sent.values()))} requests of {len(run.sent)} types")
    sys.exit("\n".join(run.failures) or None)


if __name__ == "__main__":
    main(*sys.argv[1:])
