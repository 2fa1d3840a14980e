import assert from "node:assert/strict";
import test from "node:test";

import { describe, result } from "../assets/activity/change.js";
import { ClusterState } from "../assets/core/state.js";
import { indexReferences } from "../assets/resources/references.js";
import { status as routeStatus } from "../assets/resources/routes.js";
import { replicaLink, standbyText, status as volumeStatus } from "../assets/resources/volumes.js";

test("certificates and published ports count as use", () => {
  const service = {
    Spec: { Labels: { "drover.route.certificate": "crt,key" }, TaskTemplate: { Networks: [{ Target: "back" }] } },
    Endpoint: { VirtualIPs: [{ NetworkID: "ingress" }, { NetworkID: "back" }] },
  };
  const uses = (kind, key) => indexReferences([service], kind)(key).length;

  assert.deepEqual([uses("secrets", "key"), uses("configs", "key"), uses("networks", "ingress"), uses("networks", "back")], [1, 0, 1, 1]);
});

test("routes and volumes are not shown as good without current knowledge", () => {
  const route = (state, isLive = true) => routeStatus({ isLive, state: { problems: [], problemList: {}, ...state } }, { Problems: [], ServiceID: "s" }).text;

  assert.deepEqual([route({}), route({}, false), route({ problemList: { Incomplete: "new leader" } })], ["ready", "unknown", "unknown"]);
  assert.equal(route({ problems: [{ Severity: "critical", Object: { ID: "s" } }] }), "service fails");
  assert.deepEqual(["ready", "down"].map((NodeState) => volumeStatus({ Status: "bound", NodeState }).meaning), ["good", "bad"]);
});

test("changes are described in words", () => {
  for (const [Action, Attributes, expected] of [
    ["create", { revision: "1" }, "created"],
    ["update", { "image.new": "a:2@sha256:f", "image.old": "a:1", revision: "2" }, "image a:1 → a:2, revision 2"],
    ["update", { "updatestate.new": "rollback_started" }, "rollback started"],
    ["update", { name: "web" }, ""],
    ["close", { cause: "it is down" }, "resolved: it is down"],
    ["close", { kind: "crash-loop", remaining: "not-restarted" }, "crash-loop has ended, but not-restarted is open"],
  ]) {
    assert.equal(describe({ Action, Actor: { Attributes } }), expected);
  }
  assert.deepEqual([{ Status: 0 }, { Status: 201 }, { Status: 200, Error: "x" }, { Status: 403 }].map(result), ["unfinished", "ok", "failed", "refused"]);
});

test("a volume marks the replicas of a removed service", () => {
  const state = new ClusterState();
  state.apply({ Time: 1, IsSnapshot: true, Services: [{ ID: "s", Name: "db" }] });

  assert.equal(replicaLink(state, "db.1").properties.href, "#/services/db");
  assert.deepEqual(replicaLink(state, "cache.1").children, ["cache.1 (removed)"]);
});

test("a standby is described by what is known of it", () => {
  assert.equal(standbyText({ Node: "w2", State: "following", AgeSeconds: 0, ReceivedBytes: 1500 }), "w2 (0 s, 1.5kB)");
  assert.equal(standbyText({ Node: "w2", State: "copying" }), "w2 (copying)");
  assert.equal(standbyText({ Node: "w2", State: "following" }), "w2 (age unknown)");
});
