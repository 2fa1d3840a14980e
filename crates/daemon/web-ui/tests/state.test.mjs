import assert from "node:assert/strict";
import test from "node:test";

import { ClusterState, desiredReplicas, isActive, phase, taskName } from "../assets/core/state.js";

const task = (values) => ({ ID: "t", Service: "s", Slot: 1, State: "running", DesiredState: "running", Since: 0, Version: 5, SpecVersion: 1, ...values });

test("events lead from one state to the next", () => {
  const state = new ClusterState();
  state.apply({ Time: 1, IsSnapshot: true, Services: [{ ID: "s", Name: "web" }], Tasks: [task({}), task({ ID: "u" })] });

  state.apply({ Time: 2, Tasks: [task({ State: "failed" })], Removed: ["u"] });

  assert.deepEqual([...state.tasks.values()].map(({ ID, State }) => [ID, State]), [["t", "failed"]]);
  assert.equal(taskName(state.tasks.get("t"), state), "web.1");
  state.apply({ Time: 3, IsSnapshot: true });
  assert.equal(state.tasks.size + state.services.size, 0);
});

test("a replica serves once all nodes route traffic to it", () => {
  assert.equal(phase(task({}), 4), "healthy");
  assert.equal(phase(task({}), 5), "serving");
  assert.equal(phase(task({ DesiredState: "shutdown" }), 5), "stopping");
  assert.equal(phase(task({ State: "preparing" }), 5), "pulling");
  assert.equal(phase(task({ State: "rejected" }), 5), "failed");
});

test("tasks that have ended do not count as replicas", () => {
  const tasks = [task({}), task({ State: "complete" }), task({ State: "running", DesiredState: "shutdown" })];

  const active = tasks.filter((task) => isActive(task, "ready"));

  assert.deepEqual(tasks.map((task) => active.includes(task)), [true, false, true]);
  assert.deepEqual(tasks.map((task) => isActive(task, "down")), [true, false, false]);
  assert.equal(desiredReplicas({ Mode: "global" }, active), 1);
  assert.equal(desiredReplicas({ Mode: "replicated", Replicas: 3 }, []), 3);
});
