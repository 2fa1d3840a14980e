// The dialog that all updates of a specification share.

import { openChangeDialog } from "../components/dialog.js";
import { changes, diffBlock } from "../components/diff.js";
import { request } from "../core/api.js";
import { forecast, readService } from "./service_api.js";
import { hasRoundedNumber } from "./spec_edits.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 * @typedef {import("./service_api.js").Spec} Spec
 */

/**
 * @typedef {object} Update
 * @property {string} [effect] A sentence for the preview.
 * @property {(spec: Spec) => unknown} edit Changes a copy of the current specification.
 * @property {(spec: Spec) => Promise<Spec>} [finish] Completes the specification once it is confirmed.
 */

/** Disables the confirmation without a message, as long as there is nothing to confirm. */
export class NoInput extends Error {}

/**
 * Each preview edits the specification of that moment. If it has changed by the confirmation, the manager refuses the update.
 *
 * @param {App} app
 * @param {Service} service
 * @param {Update & Omit<import("../components/dialog.js").Change, "preview" | "apply">} update
 */
export function openUpdateDialog(app, { ID, UpdateState }, { effect, edit, finish, ...change }) {
  const prepare = async (/** @type {string[]} */ accepted) => {
    const current = await readService(ID);
    if (hasRoundedNumber(current.Spec)) throw new Error("The specification has a number that a browser would round: use the command line.");
    const spec = structuredClone(current.Spec);
    edit(spec);
    const changed = changes(current.Spec, spec);
    if (changed.length === 0 && !finish) throw new NoInput();
    const placement = current.ScheduleStatus ? [] : await forecast(spec, accepted);
    const warning = UpdateState?.endsWith("paused") && "Warning: this is based on the specification whose update is paused.";
    const pending = current.PendingUpdate && "Warning: an update waits for its dependencies, and this change may wait with it.";
    const effects = [changed.length > 0 && diffBlock(changed), warning, pending, effect, ...placement].flatMap((entry) => entry || []);
    return { version: current.Version.Index, spec, effects };
  };
  /** @type {ReturnType<typeof prepare>} */
  let prepared;
  openChangeDialog(app, {
    ...change,
    acceptsRisks: true,
    preview: async (accepted) => (await (prepared = prepare(accepted))).effects,
    apply: async (accepted) => {
      const { version, spec, effects } = await prepared;
      /** @type {{ Warnings?: string[] }} */
      const { Warnings } = await request("POST", `/services/${ID}/update?version=${version}&acceptRisks=${accepted}`, (await finish?.(spec)) ?? spec);
      for (const text of Warnings ?? []) if (!effects.includes(`Warning: ${text}`)) app.showWarning(`Warning: ${text}`);
    },
  });
}
