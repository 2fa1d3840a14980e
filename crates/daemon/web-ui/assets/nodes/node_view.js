// One node: its problems, properties, tasks and usage.

import { ChartsView } from "../charts/charts_view.js";
import { facts, pageHead, section } from "../components/page.js";
import { problemsOf } from "../components/problems.js";
import { element } from "../core/dom.js";
import { bytes, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { taskTable } from "../services/task_table.js";
import { nodeActions } from "./node_actions.js";
import { nodeTags } from "./node_card.js";
import { shownTasks } from "./nodes_view.js";

/** @typedef {import("../core/state.js").ClusterNode} ClusterNode */

export class NodeView {
  /**
   * @param {ClusterNode} node
   * @param {import("../core/app.js").App} app
   */
  constructor(node, app) {
    this.id = node.ID;
    this.app = app;
    this.charts = new ChartsView("node", node.ID, app.refresh, { cpus: node.CPUs, memoryBytes: node.MemoryBytes });
  }

  close() {
    this.charts.close();
  }

  render() {
    const { app, id } = this;
    const node = app.state.nodes.get(id);
    if (!node) return [];
    return [
      pageHead(node.Name, { parent: ["Nodes", href("nodes")], tags: nodeTags(node, app.state), summary: node.Message, actions: nodeActions(app, node) }),
      problemsOf(app, "node", id),
      this.properties(node),
      section("Tasks", taskTable(shownTasks(app.state).filter((task) => task.Node === id), app)),
      section("Last hour", this.charts.render()),
    ];
  }

  /** @param {ClusterNode} node */
  properties(node) {
    const { value, error } = this.app.resource(`/nodes/${node.ID}`);
    const labels = Object.entries(value?.Spec.Labels ?? {}).map(([key, text]) => element("div", {}, element("code", {}, `${key}=${text}`)));
    const disk = this.app.usage.report?.Disks?.[node.ID];
    return facts([
      ["Address", node.Address],
      ["Resources", `${plural(node.CPUs, "CPU")}, ${bytes(node.MemoryBytes)} of memory`],
      ["Disk", disk && `${bytes(disk.FreeBytes)} free of ${bytes(disk.TotalBytes)}`],
      ["Version", node.EngineVersion],
      ["Labels", error ? `unknown: ${error}` : labels],
      ["ID", element("code", {}, node.ID)],
    ]);
  }
}
