import assert from "node:assert/strict";
import test from "node:test";

import { axisMaximum } from "../assets/charts/chart.js";
import { changes, diffBlock } from "../assets/components/diff.js";
import { advisedRisks, withAcceptances } from "../assets/components/risks.js";
import { ClusterState } from "../assets/core/state.js";
import { revisionRows } from "../assets/services/revision_rows.js";
import { countReplicas, worstState } from "../assets/services/service_state.js";
import { changeEnvironment, environmentChange, hasRoundedNumber, parseVariable } from "../assets/services/spec_edits.js";
import { hideDigests, restoreDigests } from "../assets/stacks/hidden_digests.js";
import { hideValues, restoreValues } from "../assets/stacks/hidden_values.js";

test("specifications are compared value by value", () => {
  const changed = changes({ A: { B: 1, C: [1, 2] }, D: "x", E: null }, { D: "x", A: { B: 2, C: [1] } });

  assert.deepEqual(changed.map(({ kind, text }) => `${kind} ${text}`), ["removed A.B: 1", "added A.B: 2", "removed A.C[]: 2"]);
  assert.notDeepEqual(changes({ Args: ["a", "b"] }, { Args: ["b", "a"] }), []);
});

test("large specifications are compared and shown within bounds", () => {
  const ports = (first) => Array.from({ length: 30000 }, (_, index) => first + index);

  assert.equal(changes({ A: ports(0), B: 1, C: ports(0) }, { A: ports(0), B: 2, C: ports(0) }).length, 2);
  assert.deepEqual(diffBlock(changes(ports(0), ports(30000))).children.at(-1).children, ["and 59500 more lines"]);
});

test("a stack is healthy only if no service has a worse or an unknown state", () => {
  const worst = (...states) => worstState(states.map((State) => ({ State })));

  assert.equal(worst("completed", "healthy", "scheduled", "stopped"), "healthy");
  assert.equal(worst("healthy", "crashing", "deploying"), "crashing");
  assert.equal(worst("healthy", undefined), "unknown");
  assert.equal(worst("healthy", "of a later release"), "of a later release");
});

test("jobs and tasks on a node that is down are no running replicas", () => {
  const task = (Service, Node) => ({ ID: Service + Node, Service, Node, State: "running", DesiredState: "running", Version: 1 });
  const Services = [{ ID: "web", Mode: "replicated", Replicas: 2 }, { ID: "job", Mode: "replicated-job", Replicas: 1 }];
  const state = new ClusterState();

  state.apply({ Services, Nodes: [{ ID: "a", State: "ready" }, { ID: "b", State: "down" }], Tasks: [task("web", "a"), task("web", "b"), task("job", "a")] });

  assert.equal(countReplicas(Services, state).text, "1/2");
});

test("an edit of the environment leaves other variables as they are", () => {
  const parse = (...entries) => entries.map(parseVariable);

  const change = environmentChange(parse("A=1", "B=2", "BARE", "KEY=a\nb="), parse("A=x=y", "BARE", "KEY=a\nb=", "EMPTY=", ""));

  assert.deepEqual(change, { added: ["A=x=y", "EMPTY="], removed: ["B"] });
  assert.deepEqual(changeEnvironment(["A=1", "B=2", "BARE", "KEY=new", "C=3"], change), ["A=x=y", "BARE", "KEY=new", "C=3", "EMPTY="]);
});

test("numbers that a browser rounds are found", () => {
  assert.equal(hasRoundedNumber(JSON.parse('{"Ulimits":[{"Hard":9223372036854775807}]}')), true);
  assert.equal(hasRoundedNumber({ Delay: 5e9, Name: "a", Labels: null }), false);
});

test("a revision of a stack has the worst outcome of its services", () => {
  const revision = (ServiceID, StackRevision, Action, Outcome) => ({ ServiceID, StackRevision, Action, Outcome, Spec: { StackRevision } });

  const rows = revisionRows("stack", [
    revision("web", undefined, "create", "succeeded"),
    revision("db", 2, "create", "succeeded"),
    revision("web", 2, "update", "failed"),
    { ...revision("web", 3, "rollback", "pending"), RestoredStackRevision: 1 },
  ]);

  assert.deepEqual(rows.map((row) => `${row.number} ${row.action} ${row.outcome}`), ["3 rollback to 1 pending", "2 update failed"]);
  assert.deepEqual(rows[0].changes[0].before, { StackRevision: 2 });
});

test("a revision has the message and the commit of its release, and the reason of its failure", () => {
  const revision = (Number, StackRevision, Outcome, Reason) => ({ Number, StackRevision, Outcome, Reason, Spec: { Name: "web" } });
  const revisions = [revision(1, undefined, "succeeded"), revision(2, 5, "succeeded"), revision(3, 6, "failed", "exit 1")];
  const release = { State: "failed", Message: "new prices", Commit: "abc", FailedService: "db", Reason: "unhealthy" };
  const rows = (kind) => revisionRows(kind, revisions, [release, { ...release, Revision: 5 }]).map((it) => [it.outcome, it.commit, it.message, it.reason].join());

  assert.deepEqual(rows("stack"), ["failed,,,web: exit 1", "failed,abc,new prices,db: unhealthy"]);
  assert.deepEqual(rows("service"), ["failed,,,exit 1", "succeeded,abc,new prices,", "succeeded,,,"]);
});

test("the risks that an error advises are accepted in addition to those of the service", () => {
  const risks = advisedRisks("accept the risk with --accept-risk host-path,separate-copies, or try it with --accept-risk missing-image.");

  assert.deepEqual(risks, ["host-path", "separate-copies", "missing-image"]);
  assert.deepEqual(withAcceptances({ Labels: { "drover.accept_risks": "a" } }, ["b", "c"]).Labels, { "drover.accept_risks": "a,b,c" });
  assert.deepEqual(withAcceptances({}, []), {});
});

test("axes end at round numbers or at the limit, and cut off no value", () => {
  assert.equal(axisMaximum(45e6, { isBinary: true }), 64 << 20);
  assert.deepEqual([0, 0.3, 2.5, 3.1].map((value) => axisMaximum(value, { limit: 3 })), [0.1, 0.5, 3, 3.1]);
});

test("values of an export are hidden, and restored only as whole values", () => {
  const exported = (value) => `services:\n  web:\n    environment:\n      A: "$$& key: #"\n      B: ${value}\n      C:\n    image: web\n`;

  const { file, hidden } = hideValues(exported("|\n        key\n\n         two"));

  assert.doesNotMatch(file, /key|two/);
  assert.equal(restoreValues(file, hidden), exported('"key\\n\\n two\\n"'));
  for (const line of ["- A=<hidden web.A>", "A: <hidden web.A>b", "A: <hidden db.A>"]) assert.throws(() => restoreValues(line, hidden));
});

test("a digest is restored only for an unchanged image", () => {
  const rest = "    labels:\n      image: app:1@sha256:cc\n  c:\n    image: host:5000/app@sha256:dd\n";
  const stack = (a, b) => `services:\n  a:\n    image: ${a}\n  b:\n    image: "${b}"\n${rest}`;
  const exported = stack("app:1@sha256:aa", "app:1@sha256:bb");
  const { file, pinned } = hideDigests(exported);

  assert.equal(file, stack("app:1", "app:1"));
  assert.equal(restoreDigests(file, pinned), exported);
  for (const image of ["app:2", "app:10", "app", "app:1@sha256:ee"]) {
    assert.equal(restoreDigests(stack(image, "app:1"), pinned), stack(image, "app:1@sha256:bb"));
  }
  assert.match(restoreDigests("services:\n# x\n a:\n  image: 'app:1' # y", pinned), /'app:1@sha256:aa' # y$/);
});
