"""The operations, and their execution on both daemons."""

import copy
import json
import re
import time
from dataclasses import dataclass
from urllib.parse import quote

from cases import BASE, CASES, Edit
from comparison import Report
from daemon import ALLOCATED_PORTS, POLL_SECONDS, Daemon, Json, Response, eventually

NODE = "<nodes/self>"
ALLOCATION_SECONDS = 30
GRPC_PREFIX = re.compile(r"(rpc error: code = \w+ desc = )?")
SERVICE_NAMES = re.compile(r"(?<=following services: )[\w.-]+(, [\w.-]+)*")
FILTERS = {
    "by-name": {"name": ["x-"]},
    "by-label": {"label": ["tier"]},
    "by-label-value": {"label": ["tier=back"]},
    "unknown-filter": {"other": ["x"]},
}
QUERIES = {"stale-version": "version=1", "invalid-version": "version=x"}


@dataclass
class Operation:
    kind: str
    verb: str
    name: str
    case: str = "plain"


def edited(spec: Json, edit: Edit) -> Json:
    for path, value in edit.items():
        *parents, field = path.split(".")
        parent = spec
        for key in parents:
            parent = parent.setdefault(key, {})
        parent[field] = copy.deepcopy(value)
    return spec


def name_of(item: Json) -> str:
    return item.get("Spec", item).get("Name", "")


def fixed_ports(endpoint: Json) -> set[tuple[int, str, str]]:
    ports = [port for port in endpoint.get("Ports", []) if 0 < port.get("PublishedPort", 0) < ALLOCATED_PORTS.start]
    return {(port["PublishedPort"], port["Protocol"], port["PublishMode"]) for port in ports}


def is_allocated(kind: str, item: Json) -> bool:
    """Both daemons allocate subnets, ports and addresses after their response."""
    if kind == "networks":
        return bool(item["Driver"] and item["IPAM"]["Config"] and item["IPAM"]["Config"][0].get("Gateway"))
    if kind == "services":
        return fixed_ports(item["Endpoint"]) == fixed_ports(item["Spec"].get("EndpointSpec", {}))
    return True


def create(daemon: Daemon, kind: str, edit: Edit) -> Response:
    response = daemon.send("POST", f"/{kind}/create", edited({}, BASE[kind] | edit))
    if response.is_success:
        object_id = response.body.get("ID") or response.body["Id"]
        daemon.remember(kind, edit["Name"], object_id)
    return response


def update(daemon: Daemon, path: str, edit: Edit, query: str = "version={}") -> Response:
    """Repeats a failed update if the daemon itself has changed the object meanwhile."""
    while (current := daemon.send("GET", path)).is_success:
        version, spec = current.body["Version"], edited(current.body["Spec"], edit)
        response = daemon.send("POST", f"{path}/update?{query.format(version['Index'])}", spec)
        if response.is_success or daemon.get(path)["Version"] == version:
            return response
    return current


def listed(daemon: Daemon, kind: str) -> list[Json]:
    items = daemon.get(f"/{kind}")
    return [item for item in items if kind != "networks" or (item["Scope"] == "swarm" and not item["Ingress"])]


def execute(daemon: Daemon, operation: Operation) -> Response:
    kind, case, path = operation.kind, operation.case, f"/{operation.kind}/{operation.name}"
    match operation.verb:
        case "create":
            return create(daemon, kind, {"Name": operation.name} | CASES[kind][case])
        case "update" if case in QUERIES:
            return update(daemon, path, {}, QUERIES[case])
        case "update":
            return update(daemon, path, CASES[kind][case])
        case "rollback":
            return update(daemon, path, {}, "version={}&rollback=previous")
        case "remove":
            return daemon.send("DELETE", path)
        case "list":
            response = daemon.send("GET", f"/{kind}?filters={quote(json.dumps(FILTERS[case]))}")
            return Response(200, sorted(map(name_of, response.body))) if response.is_success else response
    raise ValueError(operation)


class Pair:
    """Swarm and Drover, in this order."""

    def __init__(self, daemons: list[Daemon], report: Report) -> None:
        self.daemons, self.report = daemons, report

    def apply(self, operation: Operation) -> None:
        swarm, drover = responses = [execute(daemon, operation) for daemon in self.daemons]
        bodies = [daemon.normalize(response.body) for daemon, response in zip(self.daemons, responses)]
        key = f"{operation.kind}/{operation.verb}/{operation.case}"
        if swarm.status != drover.status:
            self.report.add(f"{key}:{swarm.status}:{drover.status}", *bodies)
        elif swarm.is_success:
            self.report.compare(key, *bodies)
        else:
            self.compare_errors(key, *(body["message"] for body in bodies))
        if swarm.is_success != drover.is_success:
            self.clear(operation.kind)
        elif swarm.is_success:
            self.compare_state(operation.kind)

    def compare_state(self, kind: str) -> None:
        deadline = time.monotonic() + ALLOCATION_SECONDS
        while True:
            lists = [sorted(listed(daemon, kind), key=name_of) for daemon in self.daemons]
            states = [daemon.normalize(items) for daemon, items in zip(self.daemons, lists)]
            is_complete = all(is_allocated(kind, item) for items in lists for item in items)
            if (is_complete and not self.report.has_new_difference(kind, *states)) or time.monotonic() > deadline:
                return self.report.compare(kind, *states)
            time.sleep(POLL_SECONDS)

    def compare_errors(self, key: str, swarm: str, drover: str) -> None:
        """Drover may add details to the text of Swarm."""
        # Services are named in the order of their random ids.
        swarm, drover = (SERVICE_NAMES.sub(lambda names: ", ".join(sorted(names[0].split(", "))), it) for it in (swarm, drover))
        (_, swarm_prefix, text), (_, drover_prefix, _) = (GRPC_PREFIX.split(it, maxsplit=1) for it in (swarm, drover))
        if text not in drover:
            self.report.add(f"{key}:text", swarm, drover)
        if swarm_prefix != drover_prefix:
            self.report.add(f"{key}:prefix", swarm, drover)

    def clear(self, *kinds: str) -> None:
        """Removes all services and all objects of some kinds, and resets the node."""
        for daemon in self.daemons:
            for kind in ["services", *(kind for kind in kinds if kind not in ("services", "nodes"))]:
                for item in listed(daemon, kind):
                    path = f"/{kind}/{item.get('ID') or item['Id']}"
                    eventually(f"{path} is removed", lambda: daemon.send("DELETE", path).is_success)
            if "nodes" in kinds:
                assert update(daemon, f"/nodes/{NODE}", {"Availability": "drain", "Labels": {}, "Name": ""}).is_success
