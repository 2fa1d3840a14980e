// A form for a new service.

import { request } from "../core/api.js";
import { openChangeDialog } from "../components/dialog.js";
import { element } from "../core/dom.js";
import { forecast } from "./service_actions.js";

/** Opens the form. The service is shown after its creation. */
export function openDeployDialog() {
  const values = { name: "", image: "", replicas: "1", published: "", target: "" };
  const input = (/** @type {keyof typeof values} */ name, /** @type {string} */ label, properties = {}) =>
    element(
      "label",
      {},
      label,
      element("input", {
        name,
        autocomplete: "off",
        value: values[name],
        oninput: (/** @type {{ target: HTMLInputElement }} */ event) => {
          values[name] = event.target.value.trim();
        },
        ...properties,
      }),
    );
  const spec = () => ({
    Name: values.name,
    TaskTemplate: { ContainerSpec: { Image: values.image } },
    Mode: { Replicated: { Replicas: Number(values.replicas) || 0 } },
    EndpointSpec: {
      Ports: values.target
        ? [{ TargetPort: Number(values.target), PublishedPort: Number(values.published) || 0, Protocol: "tcp" }]
        : [],
    },
  });
  openChangeDialog({
    title: "Deploy a service",
    confirm: "Deploy",
    fields: () => [
      input("name", "Name", { required: true, autofocus: true }),
      input("image", "Image", { required: true, placeholder: "nginx:1.27" }),
      input("replicas", "Replicas", { type: "number", min: 0, required: true }),
      input("target", "Port of the container, if it has one for clients", { type: "number", min: 1, max: 65535 }),
      input("published", "Port at which all nodes publish it; empty for any", { type: "number", min: 1, max: 65535 }),
    ],
    preview: async () => (values.name && values.image ? forecast(spec()) : ["Enter a name and an image."]),
    apply: async () => {
      const { ID } = await request("POST", "/services/create", spec());
      location.hash = `#/services/${ID}`;
    },
  });
}
