"""Random sequences on services with tasks. After each step, both daemons must reach the same end state."""

import time
from random import Random

from cases import CONTAINER, OBJECTS, SECOND, TASK, Edit
from daemon import POLL_SECONDS, WAIT_SECONDS, Daemon, Json
from operations import NODE, Pair, create, listed, name_of, update

LENGTH = 8
UPDATES = {"Parallelism": 0, "Monitor": SECOND // 10, "FailureAction": "continue"}
RUNNING: Edit = {
    CONTAINER + "Command": ["sleep", "10000"],
    CONTAINER + "StopSignal": "SIGKILL",
    CONTAINER + "Env": ["STEP=first"],
    TASK + "RestartPolicy": {"Delay": SECOND // 10},
    "UpdateConfig": UPDATES,
    "RollbackConfig": UPDATES,
}
MODES = [{"Replicated": {"Replicas": 1}}, {"Global": {}}]


def end_state(daemon: Daemon) -> Json:
    """Returns the variables of the running tasks by service, or `None` while the tasks differ from their services."""
    is_active = daemon.get(f"/nodes/{NODE}")["Spec"]["Availability"] == "active"
    running = [task for task in daemon.get("/tasks") if task["Status"]["State"] == "running"]
    state = {}
    for service in listed(daemon, "services"):
        spec = service["Spec"]
        count = spec["Mode"].get("Replicated", {"Replicas": 1})["Replicas"] if is_active else 0
        tasks = [task for task in running if task["ServiceID"] == service["ID"]]
        found = [(task["DesiredState"], task["Spec"]["ContainerSpec"]["Env"]) for task in tasks]
        if found != [("running", spec["TaskTemplate"]["ContainerSpec"]["Env"])] * count:
            return None
        state[name_of(service)] = found
    return state


def compare_end_states(pair: Pair) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while None in (states := [end_state(daemon) for daemon in pair.daemons]):
        assert time.monotonic() < deadline, f"{pair.report.step}: no end state in Swarm or Drover: {states}"
        time.sleep(4 * POLL_SECONDS)
    pair.report.compare("tasks", *states)


def write(pair: Pair, path: str, edit: Edit, query: str = "version={}") -> None:
    pair.report.step += f"; {path} {edit or 'rollback'}"
    pair.report.compare("tasks/status", *(update(daemon, path, edit, query).status for daemon in pair.daemons))
    compare_end_states(pair)


def run_with_tasks(pair: Pair, seed: int) -> None:
    random, node = Random(seed), f"/nodes/{NODE}"
    pair.report.step = f"seed {seed} with tasks"
    for daemon in pair.daemons:
        for name, mode in zip(OBJECTS, MODES):
            assert create(daemon, "services", RUNNING | {"Name": name, "Mode": mode}).is_success
    write(pair, node, {"Availability": "active"})
    for step in range(LENGTH):
        service = f"/services/{random.choice(OBJECTS[:2])}"
        match random.choice(["scale", "update", "update", "rollback", "drain"]):
            case "scale":
                write(pair, f"/services/{OBJECTS[0]}", {"Mode.Replicated.Replicas": random.randrange(3)})
            case "update":
                order = random.choice(["start-first", "stop-first"])
                write(pair, service, {CONTAINER + "Env": [f"STEP={step}"], "UpdateConfig.Order": order})
            case "rollback":
                write(pair, service, {}, "version={}&rollback=previous")
            case "drain":
                # With `start-first`, Drover would wait for a replacement, for which there is no node.
                write(pair, f"/services/{OBJECTS[0]}", {"UpdateConfig.Order": "stop-first"})
                write(pair, node, {"Availability": "drain"})
                write(pair, node, {"Availability": "active"})
