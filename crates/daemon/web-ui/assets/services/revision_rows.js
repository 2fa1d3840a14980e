// The rows of `service history` and `stack history`. Pure.

import { groupBy } from "../core/state.js";

/** @typedef {import("./service_api.js").Spec} Spec */

/**
 * @typedef {{ ServiceID: string, Number: number, StackRevision?: number, RestoredStackRevision?: number, CreatedAt: string,
 *   User: string, Action: string, Outcome: string, Reason?: string, Spec: Spec, IsRollbackTarget?: boolean }} Revision
 * @typedef {{ Revision?: number, State: string, Message: string, Commit: string, FailedService: string, Reason: string }} Release
 * @typedef {{ number: number, time: number, user: string, action: string, outcome: string, commit: string, message: string,
 *   reason: string, changes: (Revision & { before?: Spec })[] }} Row
 */

/** Without a release, a revision of a stack has the first of these outcomes that one of its changes has. */
const OUTCOMES = ["failed", "pending", "superseded", "succeeded"];

/**
 * Returns the revisions of a service or a stack, newest first.
 *
 * @param {"service" | "stack"} kind
 * @param {Revision[]} revisions those of its services, oldest first
 * @param {Release[]} [releases] those of the stack
 * @returns {Row[]}
 */
export function revisionRows(kind, revisions, releases = []) {
  /** @type {Map<string, Spec>} */
  const latest = new Map();
  const all = revisions.map((revision) => {
    const before = latest.get(revision.ServiceID);
    latest.set(revision.ServiceID, revision.Spec);
    return { ...revision, before, number: kind === "stack" ? revision.StackRevision : revision.Number };
  });
  const rows = [...groupBy(all.filter(({ number }) => number), ({ number }) => String(number))].map(([number, changes]) => {
    const [{ CreatedAt, User, Action, StackRevision, RestoredStackRevision }] = changes;
    const release = releases.find(({ Revision }) => Revision && Revision === StackRevision);
    const action = changes.every((change) => change.Action === Action) ? Action : "update";
    return {
      number: Number(number),
      time: Date.parse(CreatedAt),
      user: User,
      action: kind === "stack" && RestoredStackRevision ? `rollback to ${RestoredStackRevision}` : action,
      ...result(kind, changes, release),
      commit: release?.Commit ?? "",
      message: release?.Message ?? "",
      changes,
    };
  });
  return rows.sort((a, b) => b.number - a.number);
}

/**
 * Returns the outcome of a revision, and the reason of a failure.
 *
 * @param {"service" | "stack"} kind
 * @param {Revision[]} changes
 * @param {Release | undefined} release
 */
function result(kind, changes, release) {
  const named = (/** @type {string} */ service, /** @type {string} */ reason) => (kind === "stack" && service ? `${service}: ${reason}` : reason);
  if (kind === "stack" && release) {
    return { outcome: release.State === "running" ? "pending" : release.State, reason: named(release.FailedService, release.Reason) };
  }
  const failed = changes.find(({ Reason }) => Reason);
  return {
    outcome: OUTCOMES.find((outcome) => changes.some((change) => change.Outcome === outcome)) ?? changes[0].Outcome,
    reason: failed?.Reason ? named(failed.Spec.Name, failed.Reason) : "",
  };
}
