// The form for a compose file, filled with the export of a stack.

import { loaded, notice, pageHead } from "../components/page.js";
import { message } from "../core/api.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";
import { DeployView } from "./deploy_view.js";
import { hideDigests } from "./hidden_digests.js";
import { hideValues, restoreValues } from "./hidden_values.js";
import { exportStack } from "./stack_actions.js";

export class EditView {
  /** @type {import("../core/resources.js").Resource<DeployView>} */
  form = {};
  areValuesHidden = false;

  /**
   * @param {import("../core/app.js").App} app
   * @param {string} stack
   */
  constructor(app, stack) {
    this.app = app;
    this.stack = stack;
    this.load().catch((reason) => (this.form = { error: message(reason) })).finally(app.refresh);
  }

  async load() {
    const { File, Index, IsPinned } = await exportStack(this.stack);
    const { file: withoutDigests, pinned } = hideDigests(File);
    const { file, hidden } = hideValues(withoutDigests);
    const form = new DeployView(this.app, this.stack);
    [form.values.compose, form.options.pin, form.hidden, form.pinned, form.exportIndex] = [file, IsPinned, hidden, pinned, Index];
    [this.form, this.areValuesHidden] = [{ value: form }, hidden.size > 0];
  }

  /** @param {DeployView} form */
  async showValues({ values, hidden }) {
    [values.compose, this.areValuesHidden] = [restoreValues(values.compose, hidden), false];
    this.app.refresh();
  }

  render() {
    const { stack, form: { value: form } } = this;
    return [
      pageHead(`Edit ${stack}`, {
        parent: [`Stack ${stack}`, href("stacks", stack)],
        summary: "Nothing changes until you confirm the plan.",
        actions: form && this.areValuesHidden && element("button", { onclick: () => this.showValues(form) }, "Show values"),
      }),
      loaded(this.form, (ready) => [
        notice("This is the export of the running stack, with the values of its variables. <hidden …> keeps a value, other text replaces it, and $$ is a dollar sign."),
        ready.renderForm(),
      ]),
    ];
  }
}
