import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import test from "node:test";

import { actionButton, withInlineCode } from "../assets/components/page.js";
import { pageOf } from "../assets/components/paging.js";
import { selectRows } from "../assets/components/table.js";
import { mark } from "../assets/components/task_marks.js";
import { canChange } from "../assets/core/access.js";
import { quote } from "../assets/core/command.js";
import { href, parseRoute } from "../assets/core/router.js";
import { ClusterState } from "../assets/core/state.js";
import { bestMatches } from "../assets/frame/search.js";
import { nodeCard } from "../assets/nodes/node_card.js";
import { shownTasks } from "../assets/nodes/nodes_view.js";

test("addresses keep any name and parameter", () => {
  const text = "a/b?c#d%e &한";

  assert.deepEqual(parseRoute(href("images", text, "", { q: text, page: "" })), { section: "images", name: text, tab: "", query: { q: text } });
  assert.equal(parseRoute("#/nodes/%").name, "%");
  assert.equal(href(""), "#/");
});

test("a shell reads the words of a command line as they are", () => {
  const words = ["a=1", "", "it's", "$HOME `echo x`", "*", "~", "a\nb"];

  const printed = execFileSync("sh", ["-c", `printf '%s|' ${words.map(quote).join(" ")}`]);

  assert.equal(String(printed), `${words.join("|")}|`);
});

test("rows are filtered by words, and sorted by value", () => {
  const rows = [{ name: "web.10", cpu: 0.25 }, { name: "db.1" }, { name: "web.2", cpu: 0.5 }];
  const columns = [{ title: "Name", value: (row) => row.name }, { title: "CPU", value: (row) => row.cpu }];
  const names = (filter, order) => selectRows(rows, columns, filter, order).map((row) => row.name).join(" ");

  assert.equal(names("", "Name"), "db.1 web.2 web.10");
  assert.equal(names("", "CPU"), "web.10 web.2 db.1");
  assert.equal(names("", "-CPU"), "web.2 web.10 db.1");
  assert.equal(names("1 WEB", "unknown"), "web.10");
});

test("every row is on a page", () => {
  const rows = [...Array(10001).keys()];

  const pages = Array.from({ length: pageOf(rows, "").last }, (_, index) => pageOf(rows, String(index + 1)));

  assert.deepEqual(pages.flatMap((page) => page.items), rows);
  assert.deepEqual(["-1", "x", "999"].map((number) => pageOf(rows, number).number), [1, 1, 201]);
});

test("the search prefers the exact name", () => {
  const entries = ["a_db", "db-backup", "web", "db"].map((name) => ({ name, kind: "Services" }));

  assert.deepEqual(bestMatches(entries, "DB").map(({ name }) => name), ["db", "db-backup", "a_db"]);
});

test("users get the actions of their stacks", () => {
  const allowed = (access) => ["a.b-1", "axb-1", undefined].map((stack) => canChange(access, stack));

  assert.deepEqual(allowed({ Role: "deploy", Stacks: ["a.b-*"] }), [true, false, false]);
  assert.deepEqual(allowed({ Role: "deploy" }), [true, true, true]);
  assert.deepEqual(allowed({ Role: "view" }), [false, false, false]);
});

test("a failed action shows its error, and a double click runs it once", async () => {
  const [errors, click] = [[], { currentTarget: {} }];
  const { onclick } = actionButton({ isLive: true, showError: (error) => errors.push(error) }, "Scale", () => Promise.reject("refused")).properties;

  await Promise.all([onclick(click), onclick(click)]);

  assert.deepEqual(errors, ["refused"]);
});

test("a name that two nodes have identifies neither", () => {
  const state = new ClusterState();
  const [former, joined] = [{ ID: "a", Name: "w1" }, { ID: "b", Name: "w1" }];

  state.apply({ Time: 1, Nodes: [former, joined] });

  assert.deepEqual([state.node("w1"), state.nodeReference(joined)], [undefined, "b"]);
  state.apply({ Time: 2, Removed: ["a"] });
  assert.equal(state.nodeReference(joined), "w1");
});

test("nodes show rejected tasks and crash loops as failing", () => {
  const state = new ClusterState();
  const running = { ID: "t", Service: "a", State: "running", DesiredState: "running", Restarts: 64 };
  const rejected = { ID: "u", Service: "b", State: "rejected", DesiredState: "shutdown" };

  state.apply({ Time: 1, Services: [{ ID: "a", State: "crashing" }, { ID: "b" }], Tasks: [running, rejected] });

  assert.deepEqual(shownTasks(state).map((task) => mark(task, state).meaning), ["bad", "bad"]);
});

test("pairs of backticks become code", () => {
  assert.deepEqual(withInlineCode("run `ls <b>` or `"), ["run ", { tag: "code", properties: {}, children: ["ls <b>"] }, " or `"]);
});

test("a node uses no more CPUs than it has", () => {
  const usage = { byId: new Map([["n", { CPU: 2.03, MemoryBytes: 1 }]]) };

  const card = nodeCard({ ID: "n", Name: "m1", CPUs: 2, MemoryBytes: 2 }, [], new ClusterState(), usage);

  assert.match(JSON.stringify(card), /"2\.00 of 2"/);
});
