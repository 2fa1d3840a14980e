// Dialogs.

import { element, render } from "../core/dom.js";

/**
 * @typedef {import("../core/dom.js").VirtualElement} VirtualElement
 */

/**
 * Opens a dialog. `content` returns what it shows, and is called again by `refresh`.
 *
 * @param {string} label
 * @param {(dialog: { refresh: () => void, close: () => void }) => VirtualElement[]} content
 * @param {{ className?: string, onClose?: () => void }} [options]
 */
export function openDialog(label, content, options = {}) {
  const { className = "", onClose } = options;
  const dialog = document.createElement("dialog");
  dialog.className = className;
  dialog.setAttribute("aria-label", label);
  const control = { refresh: () => render(dialog, content(control)), close: () => dialog.close() };
  dialog.addEventListener("close", () => {
    dialog.remove();
    onClose?.();
  });
  document.body.append(dialog);
  control.refresh();
  dialog.showModal();
  return control;
}

/**
 * Opens a dialog with the effect of a change, which the user confirms.
 *
 * @param {{ title: string, confirm: string, fields?: () => (VirtualElement | false)[],
 *   preview: () => Promise<string[]>, apply: () => Promise<unknown> }} change
 * `preview` returns what would happen, and is called again after each input.
 */
export function openChangeDialog({ title, confirm, fields = () => [], preview, apply }) {
  /** @type {string[] | undefined} */
  let effects;
  let [error, isBusy, round] = ["", false, 0];
  const dialog = openDialog(title, ({ refresh, close }) => [
    element(
      "form",
      {
        onsubmit: async (/** @type {SubmitEvent} */ event) => {
          event.preventDefault();
          [error, isBusy] = ["", true];
          refresh();
          try {
            await apply();
            close();
          } catch (reason) {
            [error, isBusy] = [message(reason), false];
            refresh();
          }
        },
        oninput: () => void update(),
      },
      element("h2", {}, title),
      ...fields(),
      element(
        "div",
        { class: "preview", "aria-live": "polite" },
        error && element("p", { class: "notice bad" }, error),
        element("strong", {}, "Effect"),
        element("ul", {}, (effects ?? ["…"]).map((effect) => element("li", {}, effect))),
      ),
      element(
        "div",
        { class: "buttons" },
        element("button", { type: "button", onclick: close }, "Cancel"),
        element("button", { class: "primary", disabled: isBusy }, confirm),
      ),
    ),
  ]);
  const update = async () => {
    const current = ++round;
    const found = await preview().catch((reason) => [message(reason)]);
    if (current === round) {
      [effects, error] = [found, ""];
      dialog.refresh();
    }
  };
  void update();
}

/** @param {unknown} reason */
export function message(reason) {
  return reason instanceof Error ? reason.message : String(reason);
}
