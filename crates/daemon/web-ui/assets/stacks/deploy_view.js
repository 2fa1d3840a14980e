// The form for a compose file, its variables and the files that it refers to.

import { bind, checkbox, field } from "../components/fields.js";
import { actionButton, emptyState, pageHead } from "../components/page.js";
import { element } from "../core/dom.js";
import { base64, bytes } from "../core/format.js";
import { href } from "../core/router.js";
import { restoreDigests } from "./hidden_digests.js";
import { restoreValues } from "./hidden_values.js";
import { COMPOSE_FILE, NEEDS_CLIENT, hasClient, openPlanDialog } from "./stack_actions.js";

/** In base64, more would exceed the largest request that `drover ui` accepts. */
const FILE_BYTES_MAX = 6 << 20;
const ENV_FILE = ".env";
const EXAMPLE = 'services:\n  web:\n    image: drover/whoami\n    ports: ["8080:8080"]';

export class DeployView {
  options = { prune: false, pin: true, credentials: false };
  /** @type {{ path: string, content: Uint8Array }[]} */
  files = [];
  /** @type {Map<string, string>} */
  hidden = new Map();
  /** @type {Map<string, string>} */
  pinned = new Map();
  /** The index of the stack, if the file is its export. */
  exportIndex = "";

  /**
   * @param {import("../core/app.js").App} app
   * @param {string} stack
   */
  constructor(app, stack) {
    this.app = app;
    this.values = { stack, compose: "", variables: "" };
  }

  /** An export has the values of variables instead of references to them, so that an env file would change nothing. */
  get takesVariables() {
    return this.exportIndex === "";
  }

  render() {
    const head = pageHead("Deploy a compose file", { parent: ["Stacks", href("stacks")], summary: "Nothing changes until you confirm the plan." });
    if (this.app.role === "view") return [head, emptyState("The role view cannot deploy.")];
    return [head, hasClient() ? this.renderForm() : emptyState(NEEDS_CLIENT, "drover ui")];
  }

  renderForm() {
    const { app, values, options } = this;
    const stack = values.stack.trim();
    const ondragover = (/** @type {DragEvent} */ event) => void (event.dataTransfer?.types.includes("Files") && event.preventDefault());
    const ondrop = (/** @type {DragEvent} */ event) => {
      ondragover(event);
      return this.add([...(event.dataTransfer?.files ?? [])]);
    };
    const onchange = (/** @type {{ target: HTMLInputElement }} */ { target }) => this.add([...(target.files ?? [])]).finally(() => (target.value = ""));
    return element(
      "div",
      { class: "compose", key: "compose", oninput: app.refresh, ondragover, ondrop },
      field("Compose file: paste or drop it", { ...bind(values, "compose"), rows: 24, wrap: "off", placeholder: EXAMPLE }, "textarea"),
      element(
        "div",
        { class: "column" },
        field("Name of the stack", { ...bind(values, "stack"), readonly: this.exportIndex !== "" }),
        this.takesVariables && field(`Variables (${ENV_FILE}), unless the stack has stored ones`, { ...bind(values, "variables"), rows: 4, placeholder: "TAG=1.27" }, "textarea"),
        stack && element("a", { href: href("stacks", stack, "variables"), target: "_blank", key: "stored" }, "Open the stored variables"),
        field("Add files: compose, configs, secrets", { type: "file", multiple: true, onchange }),
        element("div", { class: "notices" }, this.renderFiles()),
        checkbox("Remove what is no longer in the file", options, "prune"),
        checkbox("Pin images to their digests", options, "pin"),
        checkbox("Send registry credentials to the cluster", options, "credentials"),
        actionButton(app, "Show the plan", () => this.plan(), { class: "primary", disabled: !stack || !values.compose.trim() }),
      ),
    );
  }

  renderFiles() {
    return this.files.map((file, index) => {
      const onclick = () => {
        this.files.splice(index, 1);
        this.app.refresh();
      };
      const path = field(`Path in the compose file (${bytes(file.content.length)})`, bind(file, "path"));
      return element("div", { class: "attachment" }, path, element("button", { onclick, "aria-label": `Remove ${file.path}` }, "Remove"));
    });
  }

  /** @param {File[]} files */
  async add(files) {
    const isOnlyCandidate = files.length === 1 && !this.values.compose.trim();
    const composeName = isOnlyCandidate ? /\.ya?ml$/ : /^(docker-)?(compose|stack)\.ya?ml$/;
    for (const file of files) {
      if (file.size > FILE_BYTES_MAX) this.app.showError(`${file.name} exceeds ${bytes(FILE_BYTES_MAX)}: use the command line.`);
      else if (composeName.test(file.name)) this.values.compose = await file.text();
      else if (file.name === ENV_FILE && !this.takesVariables) this.app.showError(`The export reads no ${ENV_FILE}: change the values in the compose file.`);
      else if (file.name === ENV_FILE) this.values.variables = await file.text();
      else this.files = [...this.files.filter(({ path }) => path !== file.name), { path: file.name, content: new Uint8Array(await file.arrayBuffer()) }];
    }
    this.app.refresh();
  }

  plan() {
    const { values, options } = this;
    const text = (/** @type {string} */ path, /** @type {string} */ content) => ({ path, content: new TextEncoder().encode(content) });
    const compose = restoreDigests(restoreValues(values.compose, this.hidden), this.pinned);
    const files = [...this.files, text(COMPOSE_FILE, compose)];
    if (values.variables.trim()) files.push(text(ENV_FILE, values.variables));
    const Files = Object.fromEntries(files.map(({ path, content }) => [path.replace(/^\.\//, ""), base64(content)]));
    if (Object.keys(Files).length < files.length) throw new Error("Two files have the same path: change or remove one.");
    openPlanDialog(this.app, {
      Stack: values.stack.trim(),
      Project: { Files, Prune: options.prune, ResolveImage: options.pin ? "always" : "never" },
      WithRegistryAuth: options.credentials,
      exportIndex: this.exportIndex,
    });
  }
}
