// A form for a new service.

import { openChangeDialog } from "../components/dialog.js";
import { bind, checkbox, field } from "../components/fields.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";
import { forecast, withDigest } from "./service_api.js";
import { withTag } from "./spec_edits.js";
import { NoInput } from "./update_dialog.js";

/** @param {import("../core/app.js").App} app */
export function openDeployDialog(app) {
  const values = { name: "", image: "", replicas: "1", published: "", target: "" };
  const options = { pin: true };
  const port = { type: "number", min: 1, max: 65535 };
  const isComplete = () => values.name && values.image && values.replicas;
  const spec = () => ({
    Name: values.name,
    TaskTemplate: { ContainerSpec: { Image: withTag(values.image.trim()) } },
    Mode: { Replicated: { Replicas: Number(values.replicas) } },
    EndpointSpec: { Ports: values.target ? [{ TargetPort: Number(values.target), PublishedPort: Number(values.published), Protocol: "tcp" }] : [] },
  });
  const flags = () => [
    ...["--name", values.name, "--replicas", values.replicas],
    ...(values.target ? ["--publish", [values.published, values.target].filter(Boolean).join(":")] : []),
    ...(options.pin ? [] : ["--no-resolve-image"]),
  ];
  openChangeDialog(app, {
    title: "Deploy a service",
    confirm: "Deploy",
    fields: () => [
      field("Name", { ...bind(values, "name"), autofocus: true }),
      field("Image", { ...bind(values, "image"), placeholder: "nginx:1.27" }),
      checkbox("Pin to a digest", options, "pin"),
      field("Replicas", { ...bind(values, "replicas"), type: "number", min: 0 }),
      field("Port of the container, if it has one for clients", { ...bind(values, "target"), ...port }),
      field("Port at which all nodes publish it; empty for any", { ...bind(values, "published"), ...port }),
      element("p", { class: "muted" }, "For all other options, deploy a compose file under Stacks."),
    ],
    preview: async () => {
      if (!isComplete()) throw new NoInput();
      // A forecast would take it for an update.
      if (app.state.service(values.name)) throw new Error(`The service ${values.name} exists: choose another name.`);
      if (values.published && !values.target) throw new Error("Enter the port of the container too.");
      return forecast(spec());
    },
    command: () => (isComplete() ? commandLine("service", "create", ...flags(), values.image.trim()) : ""),
    apply: async () => {
      const create = async () => request("POST", "/services/create", options.pin ? await withDigest(spec()) : spec());
      await app.navigateAfter(create(), href("services", values.name));
    },
  });
}
