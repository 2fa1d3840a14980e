// The form for a new secret or config.

import { openChangeDialog } from "../components/dialog.js";
import { bind, field } from "../components/fields.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { base64, bytes } from "../core/format.js";
import { NoInput } from "../services/update_dialog.js";

/** Larger files are not read. Managers check the exact limits. */
const FILE_BYTES_MAX = 1 << 20;

/**
 * @param {import("../core/app.js").App} app
 * @param {string} noun `secret` or `config`
 */
export function openCreateDialog(app, noun) {
  const values = { name: "", stack: "", content: "" };
  /** @type {File | undefined} */
  let file;
  const oninput = (/** @type {{ target: HTMLInputElement }} */ { target }) => void (file = target.files?.[0]);
  const content = () => file ?? new Blob([values.content]);
  const labels = () => (values.stack.trim() ? [["com.docker.stack.namespace", values.stack.trim()]] : []);
  const flags = () => labels().flatMap((label) => ["--label", label.join("=")]);
  openChangeDialog(app, {
    title: `Create a ${noun}`,
    confirm: "Create",
    fields: () => [
      field("Name", { ...bind(values, "name"), autofocus: true }),
      !app.canChange() && field("Stack to which it belongs", { ...bind(values, "stack"), required: true }),
      field("Content", { ...bind(values, "content"), rows: 4, disabled: !!file, class: noun === "secret" && "confidential" }, "textarea"),
      field("Or a file", { type: "file", oninput }),
    ],
    preview: async () => {
      const { size } = content();
      if (!values.name.trim() || size === 0) throw new NoInput();
      if (size > FILE_BYTES_MAX) throw new Error(`${bytes(size)} is too large for a ${noun}.`);
      return [`The ${noun} would have ${bytes(size)}. Its content cannot be ${noun === "secret" ? "read back or changed" : "changed"}.`];
    },
    command: () => values.name.trim() && commandLine(noun, "create", ...flags(), values.name.trim(), file?.name ?? "-"),
    apply: async () => {
      const Data = base64(new Uint8Array(await content().arrayBuffer()));
      await request("POST", `/${noun}s/create`, { Name: values.name.trim(), Labels: Object.fromEntries(labels()), Data });
    },
  });
}
