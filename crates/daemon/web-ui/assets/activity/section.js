// What has happened: the changes of the cluster, and the audit log.

import { commandBlock, loaded, notice, pageHead, tabs, tag } from "../components/page.js";
import { table } from "../components/table.js";
import { element } from "../core/dom.js";
import { count } from "../core/format.js";
import { href } from "../core/router.js";
import { result } from "./change.js";
import { AUDIT_INTERVAL_MS, changeTable, timeCell } from "./recent.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("./change.js").AuditRecord} AuditRecord
 */

const ENTRIES_MAX = 1000;
const RESULT_MEANINGS = /** @type {const} */ ({ ok: "good", unfinished: "progress", refused: "bad", failed: "bad" });

/** @type {import("../core/app.js").Section} */
export const activity = { path: "activity", label: "Activity", open: (app) => ({ render: () => render(app) }) };

/** @param {App} app */
function render(app) {
  const isAudit = app.route.name === "audit";
  const manager = app.state.problemList?.Manager ?? "this manager";
  const scope = isAudit ? `requests to ${manager}; through drover-cluster.sock, to all nodes` : `changes: revisions, and events since ${manager} started`;
  return [
    pageHead("Activity", { summary: `The last ${count(ENTRIES_MAX)} ${scope}` }),
    app.role === "admin" &&
      tabs("Activity", [
        ["Changes", href("activity"), !isAudit],
        ["Audit log", href("activity", "audit"), isAudit],
      ]),
    isAudit ? auditLog(app) : loaded(app.resource(`/drover/activity?limit=${ENTRIES_MAX}`), (events) => changeTable(app, events)),
    commandBlock(isAudit ? "drover audit" : "drover events --since 24h --filter scope=swarm"),
  ];
}

/** @param {App} app */
function auditLog(app) {
  // Each refused request would be another record.
  if (app.role !== "admin") return notice("Only administrators can read the audit log.");
  /** @type {import("../components/table.js").Column<AuditRecord>[]} */
  const columns = [
    { title: "Time", value: ({ Time }) => Date.parse(Time), cell: ({ Time }) => timeCell(app, Date.parse(Time)) },
    { title: "User", value: ({ User }) => User },
    { title: "Source", class: "hide-small", value: ({ Source }) => Source },
    { title: "Request", class: "wide", value: ({ Action, Name, Object: object }) => `${Action} ${Name || object}` },
    { title: "Result", value: (record) => `${result(record)} ${record.Error}`, cell: resultCell },
  ];
  return loaded(app.resource(`/drover/audit?limit=${ENTRIES_MAX}`, AUDIT_INTERVAL_MS), (/** @type {AuditRecord[]} */ rows) =>
    table(app, { label: "Audit log", rows, key: ({ Time, Source }) => `${Time} ${Source}`, columns, empty: "There are no records.", sort: "-Time" }),
  );
}

/** @param {AuditRecord} record */
function resultCell(record) {
  return [tag(result(record), RESULT_MEANINGS[result(record)]), element("div", { class: "muted" }, record.Error)];
}
