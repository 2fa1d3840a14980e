// The answer to "is anything wrong?". Pure.

import { count, plural } from "../core/format.js";

/**
 * Returns the answer, which is good only for a complete and current list without problems.
 *
 * @param {import("../core/state.js").ProblemList | undefined} list
 * @param {import("../core/connection.js").Status} status
 * @returns {{ meaning: import("../components/page.js").Meaning, total: number, title: string, detail: string }}
 */
export function verdict(list, status) {
  if (!list) return { meaning: "idle", total: 0, title: "Unknown", detail: "This manager does not report problems. Upgrade it." };
  const doubt = list.Incomplete ? `The list is incomplete: ${list.Incomplete}.` : status === "live" ? "" : "The list is not current.";
  const total = list.Problems.length + list.Omitted;
  if (total === 0) {
    if (doubt) return { meaning: "idle", total, title: "Unknown", detail: doubt };
    if (list.Silenced?.length) return { meaning: "idle", total, title: `No problems, except ${count(list.Silenced.length)} silenced`, detail: "All other checks pass." };
    return { meaning: "good", total, title: "No problems", detail: "Nodes, services, networks, routes and requests pass their checks." };
  }
  const critical = list.Problems.filter(({ Severity }) => Severity === "critical").length;
  const warnings = list.Problems.length - critical;
  const parts = [critical && `${count(critical)} critical`, warnings && plural(warnings, "warning"), list.Omitted && `${count(list.Omitted)} not listed`];
  const detail = `${parts.filter(Boolean).join(", ")}. ${doubt}`.trim();
  return { meaning: critical > 0 ? "bad" : "progress", total, title: plural(total, "problem"), detail };
}
