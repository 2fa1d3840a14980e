import assert from "node:assert/strict";
import test from "node:test";

import { App } from "../assets/core/app.js";
import { Connection } from "../assets/core/connection.js";
import { ClusterState } from "../assets/core/state.js";
import { stateAge } from "../assets/frame/alerts.js";
import { verdict } from "../assets/overview/verdict.js";

const list = (values) => ({ Problems: [], Omitted: 0, Incomplete: "", IsQuorumLost: false, Managers: [], ...values });

test("the state is live only with a recent message, a leader and a quorum", (context) => {
  let now = 1000;
  context.mock.method(Date, "now", () => now);
  context.mock.method(globalThis, "setTimeout", () => 0);
  const connection = new Connection(new ClusterState(), () => {}, () => {});
  const after = (milliseconds, event) => {
    now += milliseconds;
    if (event) connection.receive({ Time: now, ...event });
    return connection.status;
  };

  assert.equal(after(0), "connecting");
  assert.equal(after(0, { IsSnapshot: true, Leader: "a", Problems: list() }), "live");
  assert.equal(after(4000), "live");
  assert.equal(after(999), "disconnected");
  assert.equal(after(0, { Problems: list({ IsQuorumLost: true }) }), "no quorum");
  assert.equal(after(2000, {}), "no quorum");
  assert.equal(after(0, { IsSnapshot: true, Problems: list() }), "no leader");
  assert.equal(connection.liveAt, 1000);
  assert.equal(after(0, { Leader: "b" }), "live");
});

test("missing knowledge is not reported as health", () => {
  assert.equal(verdict(list(), "live").title, "No problems");
  assert.equal(verdict(list(), "disconnected").title, "Unknown");
  assert.equal(verdict(list({ Incomplete: "the leader is new" }), "live").title, "Unknown");
  assert.equal(verdict(undefined, "live").title, "Unknown");
  assert.equal(verdict(list({ Problems: [{ Severity: "critical" }], Omitted: 2 }), "live").title, "3 problems");
});

test("a page that is opened without a quorum has the age of the state", (context) => {
  context.mock.method(Date, "now", () => 1000);
  context.mock.method(globalThis, "setTimeout", () => 0);
  const connection = new Connection(new ClusterState(), () => {}, () => {});

  connection.receive({ Time: 90000, IsSnapshot: true, Problems: list({ IsQuorumLost: true, Problems: [{ Kind: "quorum-lost", Since: 50000 }] }) });

  assert.equal(stateAge(connection), "The state is at least 40 s old.");
});

test("a change opens its page only if the user has stayed", async () => {
  for (const [meanwhile, expected] of [["#/nodes/a", "#/nodes"], ["#/stacks", "#/stacks"]]) {
    globalThis.location = { hash: "#/nodes/a" };

    const change = new App(() => {}).navigateAfter(Promise.resolve(), "#/nodes");
    location.hash = meanwhile;
    await change;

    assert.equal(location.hash, expected);
  }
});
