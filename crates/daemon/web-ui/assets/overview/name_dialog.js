// Sets the name of the cluster.

import { openChangeDialog } from "../components/dialog.js";
import { bind, field } from "../components/fields.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { NoInput } from "../services/update_dialog.js";

/** @param {import("../core/app.js").App} app */
export function openNameDialog(app) {
  const values = { name: app.cluster.name };
  const name = () => values.name.trim();
  openChangeDialog(app, {
    title: app.cluster.name ? "Rename the cluster" : "Set the cluster name",
    confirm: "Update",
    fields: () => [field("Name", { ...bind(values, "name"), placeholder: "production", autofocus: true })],
    preview: async () => {
      if (name() === app.cluster.name) throw new NoInput();
      return [name() ? `All users would see the name ${name()}.` : "The cluster would have no name."];
    },
    command: () => commandLine("swarm", "update", "--name", name()),
    apply: () => request("POST", "/drover/swarm/settings", { Name: name() || null }),
  });
}
