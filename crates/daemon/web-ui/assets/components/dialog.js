// Dialogs.

import { ApiError, message } from "../core/api.js";
import { element, render, visible } from "../core/dom.js";
import { checkbox } from "./fields.js";
import { commandBlock, notice } from "./page.js";
import { advisedRisks } from "./risks.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/dom.js").Child} Child
 * @typedef {string | import("../core/dom.js").VirtualElement} Effect
 * @typedef {{ refresh: () => void, close: () => void }} Dialog
 */

/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} confirm The label of the button.
 * @property {boolean} [isDangerous]
 * @property {boolean} [acceptsRisks] Offers the risks that errors advise to accept. `preview` and `apply` get the chosen ones.
 * @property {string} [className]
 * @property {(update: () => void) => Child[]} [fields] `update` repeats the preview, as each input event does.
 * @property {(accepted: string[]) => Promise<Effect[]>} preview Returns what would happen. If it fails, the change cannot be confirmed;
 *   an error without a message means that input is missing.
 * @property {() => string} command The same change on the command line.
 * @property {() => string} [shownCommand] The command with hidden values.
 * @property {(accepted: string[]) => Promise<unknown>} apply
 */

/** The pause in typing after which the preview is requested. */
const PREVIEW_DELAY_MS = 150;
const PREVIEW_RETRY_MS = 2000;

/** @type {Set<Dialog>} */
const openDialogs = new Set();

export function refreshDialogs() {
  for (const dialog of openDialogs) dialog.refresh();
}

/**
 * Opens a dialog. `content` returns what it shows, and is called again by `refresh` and with each rendering of the page.
 *
 * @param {string} label
 * @param {(dialog: Dialog) => Child[]} content
 * @param {{ className?: string, onClose?: () => void }} [options]
 * @returns {Dialog}
 */
export function openDialog(label, content, options = {}) {
  const { className = "", onClose } = options;
  const dialog = document.createElement("dialog");
  dialog.className = className;
  dialog.setAttribute("aria-label", label);
  const control = { refresh: () => render(dialog, visible(content(control))), close: () => dialog.close() };
  dialog.addEventListener("close", () => {
    openDialogs.delete(control);
    dialog.remove();
    onClose?.();
  });
  control.refresh();
  openDialogs.add(control);
  document.body.append(dialog);
  dialog.showModal();
  return control;
}

/**
 * Opens a dialog with the effect of a change, which the user confirms.
 *
 * @param {App} app
 * @param {Change} change
 */
export function openChangeDialog(app, change) {
  // They concern earlier changes, which this one may undo.
  app.alerts.forEach(({ text }) => app.dismissAlert(text));
  new ChangeDialog(app, change).update();
}

class ChangeDialog {
  /** @type {"previewing" | "refused" | "ready" | "applying"} */
  step = "previewing";
  /** @type {Effect[]} */
  effects = [];
  error = "";
  /** Counts the inputs, so that the preview of an earlier one is ignored. */
  round = 0;
  /** @type {Record<string, boolean>} The offered risks, and whether each is accepted. */
  risks = {};

  /**
   * @param {App} app
   * @param {Change} change
   */
  constructor(app, change) {
    this.app = app;
    this.change = change;
    /** @type {Dialog} */
    this.dialog = openDialog(change.title, ({ close }) => [this.render(close)], { className: change.className });
  }

  get canConfirm() {
    return this.step === "ready" && this.app.isLive;
  }

  get accepted() {
    return Object.keys(this.risks).filter((risk) => this.risks[risk]);
  }

  /** @param {ChangeDialog["step"]} step */
  enter(step, error = "") {
    [this.step, this.error] = [step, error];
    if (this.change.acceptsRisks) for (const risk of advisedRisks(error)) this.risks[risk] ??= false;
    this.dialog.refresh();
  }

  update() {
    if (this.step === "applying") return;
    const round = ++this.round;
    this.enter("previewing");
    setTimeout(() => round === this.round && this.preview(round), round === 1 ? 0 : PREVIEW_DELAY_MS);
  }

  /** @param {number} round */
  async preview(round) {
    try {
      const effects = await this.change.preview(this.accepted);
      if (round !== this.round) return;
      this.effects = effects;
      this.enter("ready");
    } catch (reason) {
      if (round !== this.round) return;
      this.effects = [];
      this.enter("refused", message(reason));
      const isTemporary = reason instanceof ApiError && [0, 502, 503].includes(reason.status);
      if (isTemporary) setTimeout(() => round === this.round && openDialogs.has(this.dialog) && this.preview(round), PREVIEW_RETRY_MS);
    }
  }

  /** @param {SubmitEvent} event */
  async submit(event) {
    event.preventDefault();
    if (!this.canConfirm) return;
    this.enter("applying");
    try {
      await this.change.apply(this.accepted);
      this.dialog.close();
    } catch (reason) {
      if (openDialogs.has(this.dialog)) this.enter("ready", message(reason));
      else this.app.showError(`${this.change.title}: ${message(reason)}`);
    }
    this.app.resources.reload();
  }

  /** @param {() => void} close */
  render(close) {
    const { title, confirm, isDangerous, fields, command, shownCommand } = this.change;
    const update = () => this.update();
    const isApplying = this.step === "applying";
    const line = command();
    const flag = this.accepted.length > 0 ? ` --accept-risk ${this.accepted.join(",")}` : "";
    const risks = Object.keys(this.risks).map((risk) => checkbox(`Accept the risk ${risk}`, this.risks, risk));
    return element(
      "form",
      { onsubmit: (event) => this.submit(event), oninput: update },
      element("h2", {}, title),
      fields && element("fieldset", { class: "column", disabled: isApplying }, fields(update)),
      this.renderPreview(),
      risks.length > 0 && element("fieldset", { class: "column", key: "risks", disabled: isApplying }, risks),
      line && element("div", { key: "command" }, element("h3", {}, "Command line"), commandBlock(line + flag, shownCommand && shownCommand() + flag)),
      !this.app.isLive && notice("Changes are disabled until the page is live again.", "progress"),
      element(
        "div",
        { class: "buttons", key: "buttons" },
        element("button", { type: "button", onclick: close }, isApplying ? "Close" : "Cancel"),
        this.error && element("button", { type: "button", onclick: update }, "Preview again"),
        element("button", { key: "confirm", class: isDangerous ? "primary danger" : "primary", disabled: !this.canConfirm }, isApplying ? "Applying…" : confirm),
      ),
    );
  }

  renderPreview() {
    const isBusy = this.step === "previewing";
    const item = (/** @type {Effect} */ effect) =>
      element("li", { class: typeof effect === "string" ? effect.startsWith("Warning: ") && "warning" : "block" }, effect);
    return element(
      "div",
      { class: "preview", key: "preview", "aria-live": "polite", "aria-busy": String(isBusy) },
      element("h3", {}, isBusy ? "Effect…" : "Effect"),
      this.effects.length > 0 && element("ul", {}, this.effects.map(item)),
      this.step === "refused" && !this.error && element("p", { class: "muted" }, "Nothing would change yet."),
      this.error && notice(this.error, "bad"),
    );
  }
}
