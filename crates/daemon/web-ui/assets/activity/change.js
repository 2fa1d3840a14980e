// Events and audit records in words. Pure.

import { image } from "../core/format.js";

/**
 * @typedef {{ Type: string, Action: string, Actor: { ID: string, Attributes: Record<string, string> }, timeNano: number }} ClusterEvent
 * @typedef {{ Time: string, User: string, Source: string, Action: string, Object: string, Name?: string, Status: number, Error: string }} AuditRecord
 */

/** The longest time between a request and its event. */
const EVENT_DELAY_MS = 5000;
/** @type {Record<string, string>} */
const ACTIONS = { create: "created", remove: "removed", open: "problem", close: "resolved" };

/**
 * Returns what has changed; empty for an update that says nothing more.
 *
 * @param {ClusterEvent} event
 */
export function describe({ Action, Actor: { Attributes: attributes } }) {
  if (Action === "close" && attributes.remaining) return `${attributes.kind} has ended, but ${attributes.remaining} is open`;
  const details = Object.entries(attributes).flatMap(([name, value]) => {
    const [subject, part] = name.split(".");
    if (part === "new") return transition(subject, attributes[`${subject}.old`] ?? "none", value);
    if (subject === "run") return `run ${value} ${part}`;
    if (name === "revision" && Action === "update") return `revision ${value}`;
    return name === "cause" || name === "autoscale.reason" ? value : [];
  });
  return [ACTIONS[Action], details.join(", ")].filter(Boolean).join(": ");
}

/**
 * @param {string} subject
 * @param {string} before
 * @param {string} after
 */
function transition(subject, before, after) {
  if (subject === "updatestate") return after === "updating" ? "update started" : after.includes("_") ? after.replace("_", " ") : `update ${after}`;
  if (subject === "rebalancestate") return `rebalancing ${after}`;
  if (subject !== "image") return `${subject} ${before} → ${after}`;
  return image(before) === image(after) ? `another digest of ${image(after)}` : `image ${image(before)} → ${image(after)}`;
}

/** @param {AuditRecord} record */
export function result({ Status, Error: error }) {
  if (Status === 0) return "unfinished";
  return Status === 401 || Status === 403 ? "refused" : Status >= 400 || error ? "failed" : "ok";
}

/**
 * Returns the user whose request has caused an event; nothing unless exactly one user fits.
 *
 * @param {ClusterEvent} event
 * @param {AuditRecord[]} records
 */
export function author({ Type, Action, Actor, timeNano }, records) {
  const isCause = (/** @type {AuditRecord} */ record) =>
    record.Action === `${Type} ${Action}` &&
    (record.Object === Actor.ID || (record.Name || record.Object) === Actor.Attributes.name) &&
    result(record) === "ok" &&
    Math.abs(Date.parse(record.Time) - timeNano / 1e6) < EVENT_DELAY_MS;
  const users = new Set(records.filter(isCause).map(({ User }) => User));
  return users.size === 1 ? [...users][0] : undefined;
}
