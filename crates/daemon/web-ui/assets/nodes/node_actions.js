// Changes of nodes, each with a forecast.

import { openChangeDialog } from "../components/dialog.js";
import { drainEffects, removalEffects } from "../components/forecast.js";
import { actionButton } from "../components/page.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";
import { openLabelDialog } from "./label_dialog.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").ClusterNode} ClusterNode
 */

/** The default of `node drain`. */
const BALANCER_DELAY = "60s";

const AVAILABILITIES = [
  { value: "active", verb: "Activate", effect: "The node would accept tasks." },
  { value: "pause", verb: "Pause", effect: "The node would keep its tasks, and accept no new ones." },
];

/**
 * @param {App} app
 * @param {ClusterNode} node
 */
export function nodeActions(app, node) {
  if (app.role !== "admin") return [];
  const others = AVAILABILITIES.filter(({ value }) => value !== node.Availability);
  return [
    actionButton(app, "Change labels", () => openLabelDialog(app, node)),
    ...others.map((availability) => actionButton(app, availability.verb, () => openAvailabilityDialog(app, node, availability))),
    node.Availability !== "drain" && actionButton(app, "Drain", () => openDrainDialog(app, node)),
    node.Role === "worker" && actionButton(app, "Remove", () => openRemoveDialog(app, node), { class: "danger" }),
  ];
}

/**
 * @param {App} app
 * @param {ClusterNode} node
 * @param {typeof AVAILABILITIES[number]} availability
 */
function openAvailabilityDialog(app, node, { value, verb, effect }) {
  openChangeDialog(app, {
    title: `${verb} ${node.Name}`,
    confirm: verb,
    preview: async () => [effect],
    command: () => commandLine("node", "update", "--availability", value, app.state.nodeReference(node)),
    apply: async () => {
      const { Version, Spec } = await request("GET", `/nodes/${node.ID}`);
      await request("POST", `/nodes/${node.ID}/update?version=${Version.Index}`, { ...Spec, Availability: value });
    },
  });
}

/**
 * @param {App} app
 * @param {ClusterNode} node
 */
function openDrainDialog(app, node) {
  const path = `/drover/nodes/${node.ID}/drain`;
  openChangeDialog(app, {
    title: `Drain ${node.Name}`,
    confirm: "Drain",
    isDangerous: true,
    preview: async () => drainEffects(await request("GET", `${path}/forecast`)),
    command: () => commandLine("node", "drain", app.state.nodeReference(node)),
    apply: async () => {
      const { Moves = [] } = await request("GET", `${path}/forecast`);
      for (const { Volume, NodeID } of Moves) {
        await request("POST", `/drover/volumes/${encodeURIComponent(Volume)}/move?node=${NodeID}&from=${node.ID}`);
      }
      await request("POST", `${path}?balancer-delay=${BALANCER_DELAY}`);
    },
  });
}

/**
 * @param {App} app
 * @param {ClusterNode} node
 */
function openRemoveDialog(app, node) {
  let isForced = false;
  const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => {
    isForced = event.target.checked;
  };
  openChangeDialog(app, {
    title: `Remove ${node.Name}`,
    confirm: "Remove",
    isDangerous: true,
    fields: () => [
      element("label", { class: "inline" }, element("input", { type: "checkbox", name: "force", oninput }), "Also if the node is up, or has the data of a service"),
    ],
    preview: async () => {
      if (!app.state.problemList) throw new Error("this manager cannot forecast a removal: upgrade it, or use the command line");
      const results = await request("POST", "/drover/forecast", { RemovedNodes: [node.ID] });
      return [...removalEffects(results), "The host could only return as a new node."];
    },
    command: () => commandLine("node", "rm", ...(isForced ? ["--force"] : []), app.state.nodeReference(node)),
    apply: async () => {
      const response = await app.navigateAfter(request("DELETE", `/nodes/${node.ID}?force=${isForced}`), href("nodes"));
      if (response?.Warnings?.length) app.showWarning(`${node.Name} was removed: ${response.Warnings.join("; ")}`);
    },
  });
}
