// One node: its usage and its tasks.

import { request } from "../core/api.js";
import { ChartsView } from "../charts/charts_view.js";
import { openChangeDialog } from "../components/dialog.js";
import { element } from "../core/dom.js";
import { drainEffects } from "../components/forecast.js";
import { bytes } from "../core/format.js";
import { taskTable } from "../services/service_view.js";

/**
 * @typedef {import("../main.js").App} App
 */

export class NodeView {
  /**
   * @param {string} id
   * @param {App} app
   */
  constructor(id, app) {
    this.id = id;
    this.app = app;
    this.charts = new ChartsView("node", id, app.refresh);
  }

  close() {
    this.charts.close();
  }

  render() {
    const { state, role } = this.app;
    const node = state.nodes.get(this.id);
    if (!node) return [element("p", { class: "notice" }, "This node does not exist any more.")];
    const tasks = state.activeTasks().filter((task) => task.Node === this.id);
    const isActiveNode = node.Availability === "active";
    const facts = [
      node.ID === state.leader ? "leader" : node.Role,
      node.Address,
      `${node.CPUs} CPUs`,
      bytes(node.MemoryBytes),
      node.EngineVersion && `Drover ${node.EngineVersion}`,
    ];
    return [
      element(
        "div",
        { class: "page-head", key: "head" },
        element("h1", {}, node.Name),
        node.State !== "ready" && element("span", { class: "tag bad" }, node.State),
        !isActiveNode && element("span", { class: "tag progress" }, node.Availability),
        element("span", { class: "muted" }, facts.filter(Boolean).join(" · ")),
        element(
          "div",
          { class: "actions" },
          role === "admin" &&
            element(
              "button",
              { onclick: () => void this.setAvailability(isActiveNode ? "drain" : "active") },
              isActiveNode ? "Drain" : "Activate",
            ),
        ),
      ),
      element("div", { class: "notices", key: "notices" }, node.Message && element("p", { class: "notice bad" }, node.Message)),
      taskTable(tasks, this.app),
      element("h2", { key: "title", style: "margin: 20px 0 12px" }, "Last hour"),
      this.charts.render(),
    ];
  }

  /** @param {"active" | "drain"} availability */
  async setAvailability(availability) {
    const node = await request("GET", `/nodes/${this.id}`);
    const isDrain = availability === "drain";
    openChangeDialog({
      title: `${isDrain ? "Drain" : "Activate"} ${node.Description.Hostname}`,
      confirm: isDrain ? "Drain" : "Activate",
      preview: async () =>
        isDrain
          ? drainEffects(await request("POST", "/drover/forecast", { Availability: { [this.id]: availability } }))
          : ["The node would accept tasks."],
      apply: () =>
        request("POST", `/nodes/${this.id}/update?version=${node.Version.Index}`, {
          ...node.Spec,
          Availability: availability,
        }),
    });
  }
}
