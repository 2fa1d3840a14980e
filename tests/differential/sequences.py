"""Sequences of operations on objects without tasks."""

from collections.abc import Iterator
from random import Random

from cases import BASE, CASES, OBJECTS
from operations import FILTERS, NODE, QUERIES, Operation

LENGTH = 80
VERBS = {
    "networks": ["create", "create", "remove", "list"],
    "secrets": ["create", "create", "update", "remove", "list"],
    "configs": ["create", "create", "update", "remove", "list"],
    "services": ["create"] * 6 + ["update"] * 16 + ["rollback", "rollback", "remove", "list"],
    "nodes": ["update", "update", "remove", "list"],
}


def cases_of(kind: str, verb: str) -> list[str]:
    return list({"create": CASES[kind], "update": CASES[kind] | QUERIES, "list": FILTERS}.get(verb, ["plain"]))


def initial_objects(kind: str) -> Iterator[Operation]:
    return (Operation(kind, "create", name) for name in OBJECTS[:2])


def every_case() -> Iterator[Operation]:
    """Tries each case once, on a new object."""
    name = OBJECTS[2]
    for kind in BASE:
        for case, edit in CASES[kind].items():
            yield Operation(kind, "create", name, case)
            yield Operation(kind, "remove", edit.get("Name", "").replace(" ", "%20") or name)
        for case in cases_of(kind, "update") if "update" in VERBS[kind] else []:
            yield from (Operation(kind, "create", name), Operation(kind, "update", name, case))
            yield Operation(kind, "remove", name)
        yield from initial_objects(kind)
        yield from (Operation(kind, "create", OBJECTS[0], case) for case in ("plain", "name-in-capitals"))
        yield from (Operation(kind, "list", "", case) for case in FILTERS)
    yield Operation("services", "rollback", OBJECTS[0])
    for kind in ("networks", "secrets", "configs"):
        yield from (Operation("services", "update", OBJECTS[0], kind[:-1]), Operation(kind, "remove", OBJECTS[0]))
    yield from (Operation("services", "update", name, "port") for name in OBJECTS[:2])
    for verb in dict.fromkeys(VERBS["nodes"]):
        yield from (Operation("nodes", verb, NODE, case) for case in cases_of("nodes", verb))


def random_operations(seed: int) -> Iterator[Operation]:
    random = Random(seed)
    for kind in BASE:
        yield from initial_objects(kind)
    choices = [(kind, verb) for kind, verbs in VERBS.items() for verb in verbs]
    pools = {"subnet", "gateway", "two-subnets"}
    unused_pools = set(pools)
    for _ in range(LENGTH):
        kind, verb = random.choice(choices)
        case = random.choice(cases_of(kind, verb))
        # Swarm never allocates a network whose subnet is in use.
        if case in pools and case not in unused_pools:
            continue
        unused_pools.discard(case)
        yield Operation(kind, verb, NODE if kind == "nodes" else random.choice(OBJECTS), case)
