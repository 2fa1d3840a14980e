// All nodes with their tasks, now or in the last hour.

import { emptyState, pageHead } from "../components/page.js";
import { filterField, matching, pageOf, pager } from "../components/paging.js";
import { legend } from "../components/task_marks.js";
import { element } from "../core/dom.js";
import { compareText, plural } from "../core/format.js";
import { groupBy } from "../core/state.js";
import { nodeCard, waitingCard } from "./node_card.js";
import { Replay } from "./replay.js";

/** @typedef {import("../core/state.js").ClusterNode} ClusterNode */

export class NodesView {
  /** @type {Replay | undefined} */
  replay;

  /** @param {import("../core/app.js").App} app */
  constructor(app) {
    this.app = app;
  }

  close() {
    this.replay?.close();
    this.replay = undefined;
    this.app.refresh();
  }

  startReplay() {
    const replay = new Replay(this.app.state.now, this.app.refresh, () => this.close());
    this.replay = replay;
    this.app.refresh();
    replay.read().catch((reason) => {
      if (this.replay !== replay) return;
      this.close();
      this.app.showError(reason);
    });
  }

  render() {
    const { app, replay } = this;
    const state = replay?.state ?? app.state;
    const filter = app.query("q");
    const byNode = groupBy(shownTasks(state), (task) => task.Node ?? "");
    const services = (/** @type {ClusterNode} */ node) => byNode.get(node.ID)?.map((task) => state.services.get(task.Service)?.Name) ?? [];
    const text = (/** @type {ClusterNode} */ node) => [node.Name, node.Role, node.State, node.Availability, node.Address, ...services(node)].join(" ");
    const troubled = new Set(state.problems.map((problem) => problem.Object.ID));
    const rank = (/** @type {ClusterNode} */ node) => Number(node.State === "ready" && !troubled.has(node.ID));
    const nodes = matching([...state.nodes.values()], filter, text).sort((a, b) => rank(a) - rank(b) || compareText(a.Name, b.Name));
    const page = pageOf(nodes, app.query("page"));
    const waiting = byNode.get("");
    return [
      pageHead("Nodes", {
        summary: `${plural(state.nodes.size, "node")} · ${plural(state.activeTasks().length, "task")}`,
        actions: !replay && element("button", { onclick: () => this.startReplay() }, "Replay the last hour"),
      }),
      replay?.render(),
      element("div", { class: "node-controls", key: "controls" }, filterField(app, "Nodes"), legend()),
      element(
        "div",
        { class: "nodes", key: "nodes" },
        waiting && !filter && waitingCard(waiting, state),
        page.items.map((node) => nodeCard(node, byNode.get(node.ID) ?? [], state, replay ? undefined : app.usage)),
      ),
      filter && nodes.length === 0 && emptyState(`Nothing matches “${filter}”.`),
      pager(app, page),
    ];
  }
}

/**
 * Returns the active tasks, and the last failed one of each service that has none.
 *
 * @param {import("../core/state.js").ClusterState} state
 */
export function shownTasks(state) {
  const failed = [...state.services.values()].flatMap(({ ID, Replicas }) => {
    if (Replicas === 0 || state.activeTasksByService().has(ID)) return [];
    const [last] = [...state.tasksOf(ID)].sort((a, b) => b.Since - a.Since);
    return last && ["failed", "rejected"].includes(last.State) ? [last] : [];
  });
  return [...state.activeTasks(), ...failed];
}
