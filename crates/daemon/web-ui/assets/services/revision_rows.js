// The rows of `service history` and `stack history`. Pure.

import { groupBy } from "../core/state.js";

/** @typedef {import("./service_api.js").Spec} Spec */

/**
 * @typedef {{ ServiceID: string, Number: number, StackRevision?: number, RestoredStackRevision?: number, CreatedAt: string,
 *   User: string, Action: string, Outcome: string, Spec: Spec, IsRollbackTarget?: boolean }} Revision
 * @typedef {{ number: number, time: number, user: string, action: string, outcome: string,
 *   changes: (Revision & { before?: Spec })[] }} Row
 */

/** A revision of a stack has the first of these outcomes that one of its changes has. */
const OUTCOMES = ["failed", "pending", "superseded", "succeeded"];

/**
 * Returns the revisions of a service or a stack, newest first.
 *
 * @param {"service" | "stack"} kind
 * @param {Revision[]} revisions those of its services, oldest first
 * @returns {Row[]}
 */
export function revisionRows(kind, revisions) {
  /** @type {Map<string, Spec>} */
  const latest = new Map();
  const all = revisions.map((revision) => {
    const before = latest.get(revision.ServiceID);
    latest.set(revision.ServiceID, revision.Spec);
    return { ...revision, before, number: kind === "stack" ? revision.StackRevision : revision.Number };
  });
  const rows = [...groupBy(all.filter(({ number }) => number), ({ number }) => String(number))].map(([number, changes]) => {
    const [{ CreatedAt, User, Action, Outcome, RestoredStackRevision }] = changes;
    const action = changes.every((change) => change.Action === Action) ? Action : "update";
    return {
      number: Number(number),
      time: Date.parse(CreatedAt),
      user: User,
      action: kind === "stack" && RestoredStackRevision ? `rollback to ${RestoredStackRevision}` : action,
      outcome: OUTCOMES.find((outcome) => changes.some((change) => change.Outcome === outcome)) ?? Outcome,
      changes,
    };
  });
  return rows.sort((a, b) => b.number - a.number);
}
