// The copies of volumes on all nodes.

import { emptyState, link, loaded, pageHead, tag } from "../components/page.js";
import { problemsOf } from "../components/problems.js";
import { table } from "../components/table.js";
import { element } from "../core/dom.js";
import { decimalBytes, duration } from "../core/format.js";
import { href } from "../core/router.js";
import { usedByColumn } from "./cells.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {{ Node: string, State: string, AgeSeconds?: number, ReceivedBytes?: number }} Standby
 * @typedef {{ Name: string, ID: string, Node: string, NodeID: string, NodeState: string, Status: string, Replicas: string[], Standby?: Standby, NoStandbyReason?: string }} Copy
 * @typedef {[meaning: import("../components/page.js").Meaning, explanation: string]} Description
 */

/** @type {Record<string, Description>} */
const STATUSES = {
  bound: ["good", "keeps its replicas on this node"],
  pending: ["progress", "the node has not reported it yet"],
  lost: ["bad", "the node no longer has it"],
  unbound: ["idle", "has files, and no replica is bound to it"],
  empty: ["idle", "has no files"],
  "unfinished move": ["progress", "a move has left it behind"],
  "mount options": ["idle", "its files are on another file system"],
};

/** @type {(app: App) => import("../core/resources.js").Resource<{ Volumes: Copy[] }>} */
const list = (app) => app.resource("/drover/volumes");

/** @type {import("../core/app.js").Section} */
export const volumes = {
  path: "volumes",
  label: "Volumes",
  open: (app) => ({
    render: () => [
      pageHead("Volumes", { summary: "Each copy, as its node has last reported it" }),
      problemsOf(app, "volume"),
      loaded(list(app), ({ Volumes }) => volumeTable(app, Volumes)),
    ],
  }),
  names: (app) => [...new Set(list(app).value?.Volumes.map(({ Name }) => Name))].map((name) => ({ name, href: href("volumes", "", "", { q: name }) })),
};

/** @param {Copy} copy */
export function status({ Status, NodeState }) {
  /** @type {Description} */
  const [meaning, explanation] = NodeState === "ready" ? STATUSES[Status] ?? ["idle", ""] : ["bad", `last reported as ${Status}`];
  return { text: NodeState === "ready" ? Status : `node ${NodeState}`, meaning, explanation };
}

/** @param {Standby} standby */
export function standbyText({ Node, State, AgeSeconds, ReceivedBytes = 0 }) {
  const details = AgeSeconds === undefined ? [] : [duration(AgeSeconds * 1000), decimalBytes(ReceivedBytes)];
  if (State !== "following") details.push(State);
  return `${Node} (${details.join(", ") || "age unknown"})`;
}

/**
 * Links to the service of a replica, unless the binding has outlived it.
 *
 * @param {import("../core/state.js").ClusterState} state
 * @param {string} replica
 */
export function replicaLink(state, replica) {
  const [service] = replica.split(".");
  return state.service(service) ? link("services", service, replica) : element("span", { class: "muted" }, `${replica} (removed)`);
}

/**
 * @param {App} app
 * @param {Copy[]} rows
 */
function volumeTable(app, rows) {
  const nodeLink = (/** @type {Copy} */ { Node, NodeID }) => link("nodes", app.state.node(Node)?.ID === NodeID ? Node : NodeID, Node);
  const statusCell = (/** @type {Copy} */ copy) => {
    const { text, meaning, explanation } = status(copy);
    return [tag(text, meaning), element("span", { class: "muted hide-small" }, ` ${explanation}`)];
  };
  const standby = (/** @type {Copy} */ { Standby, NoStandbyReason }) => (Standby ? standbyText(Standby) : NoStandbyReason && `none: ${NoStandbyReason}`);
  return table(app, {
    label: "Volumes",
    rows,
    key: ({ Name, NodeID, ID }) => `${Name} ${NodeID} ${ID}`,
    columns: [
      { title: "Name", class: "wide", value: ({ Name }) => Name },
      { title: "Node", value: ({ Node }) => Node, cell: nodeLink },
      { title: "Status", value: (copy) => status(copy).text, cell: statusCell },
      { ...usedByColumn(({ Replicas }) => Replicas, (replica) => replicaLink(app.state, replica)), title: "Replicas" },
      ...rows.some(standby) ? [{ title: "Standby", value: standby }] : [],
    ],
    empty: emptyState("No node has a named volume.", "drover service create --name cache --mount source=data,target=/data redis"),
    sort: "Name",
  });
}
