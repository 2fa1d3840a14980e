// The results of a dry run as sentences.

import { plural } from "../core/format.js";

/**
 * @typedef {{ Name: string, Nodes: Record<string, number>, Waiting: Record<string, number>, Warnings?: string[], PlacementUnknown?: boolean }} DryRunResult
 */

/**
 * Returns on which nodes the tasks of a service would run, and why some would wait.
 *
 * @param {DryRunResult | undefined} result
 */
function placement(result) {
  if (result?.PlacementUnknown) return [];
  const nodes = Object.entries(result?.Nodes ?? {}).map(([node, count]) => `${plural(count, "task")} on ${node}`);
  const waiting = Object.entries(result?.Waiting ?? {}).map(([reason, count]) => `${plural(count, "task")} would wait: ${reason}`);
  return nodes.length + waiting.length > 0 ? [...nodes, ...waiting] : ["No task would run."];
}

/** @param {DryRunResult | undefined} result */
function warnings(result) {
  return (result?.Warnings ?? []).map((warning) => `Warning: ${warning}`);
}

/**
 * Returns the effects of changing a service.
 *
 * @param {DryRunResult | undefined} result
 */
export function serviceEffects(result) {
  return [...warnings(result), ...placement(result)];
}

/**
 * Returns the effects of removing a node. The manager lists the services that become unavailable first.
 *
 * @param {DryRunResult[]} results
 */
export function removalEffects(results) {
  if (results.length === 0) return ["No task runs on this node."];
  return results.flatMap((result) => (result.Warnings?.length ? warnings(result) : [`${result.Name}: ${placement(result).join(", ")}`]));
}

/**
 * Returns the effects of draining a node, and of a reboot after that.
 *
 * @param {{ Warnings: string[], Changes: string[], Moves?: { Volume: string, OtherVolumes: string[], Node: string }[] }} forecast
 */
export function drainEffects({ Warnings, Changes, Moves = [] }) {
  const moves = Moves.map(({ Volume, OtherVolumes, Node }) => `volume ${[Volume, ...OtherVolumes].join(", ")} moves to ${Node}, which has its standby`);
  const effects = [...Warnings.map((warning) => `Warning: ${warning}`), ...moves, ...Changes];
  return effects.length > 0 ? effects : ["Nothing becomes unavailable."];
}
