// Sets and removes labels of a node.

import { openChangeDialog } from "../components/dialog.js";
import { changes, diffBlock } from "../components/diff.js";
import { bind, checkbox, field } from "../components/fields.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { NoInput } from "../services/update_dialog.js";

/**
 * @param {import("../core/app.js").App} app
 * @param {import("../core/state.js").ClusterNode} node
 */
export async function openLabelDialog(app, node) {
  const path = `/nodes/${node.ID}`;
  const values = { name: "", value: "" };
  const existing = Object.entries((await request("GET", path)).Spec.Labels ?? {}).map(([name, value]) => ({ name, value, remove: false }));
  const added = () => (values.name.trim() ? [[values.name.trim(), values.value]] : []);
  const removed = () => existing.filter(({ name, remove }) => remove && name !== values.name.trim()).map(({ name }) => name);
  const flags = () => [...removed().flatMap((name) => ["--label-rm", name]), ...added().flatMap((label) => ["--label-add", label.join("=")])];
  const edited = (labels = {}) => Object.fromEntries([...Object.entries(labels).filter(([name]) => !removed().includes(name)), ...added()]);
  openChangeDialog(app, {
    title: `Change the labels of ${node.Name}`,
    confirm: "Update",
    fields: () => [
      field("Label to set", { ...bind(values, "name"), autofocus: true }),
      field("Value", bind(values, "value")),
      ...existing.map((label) => checkbox(`Remove ${label.name}=${label.value}`, label, "remove")),
    ],
    preview: async () => {
      if (values.name.includes("=")) throw new Error("A label needs a name without “=”.");
      const before = (await request("GET", path)).Spec.Labels ?? {};
      const after = edited(before);
      const names = Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
      if (names.length === 0) throw new NoInput();
      return [diffBlock(changes(before, after)), ...(await constraintWarnings(names))];
    },
    command: () => (flags().length > 0 ? commandLine("node", "update", ...flags(), app.state.nodeReference(node)) : ""),
    apply: async () => {
      const { Version, Spec } = await request("GET", path);
      await request("POST", `${path}/update?version=${Version.Index}`, { ...Spec, Labels: edited(Spec.Labels ?? {}) });
    },
  });
}

/** @param {string[]} labels */
async function constraintWarnings(labels) {
  /** @type {import("../services/service_api.js").ApiService[]} */
  const services = await request("GET", "/services");
  const isAffected = (/** @type {string} */ constraint) => labels.includes(/^\s*node\.labels\.(.+?)\s*[=!]=/i.exec(constraint)?.[1] ?? "");
  return services.flatMap(({ Spec }) =>
    (Spec.TaskTemplate.Placement?.Constraints ?? []).filter(isAffected).map((it) => `Warning: ${Spec.Name} requires ${it}, so its tasks may start or stop on this node.`),
  );
}
