// Current resource usage of nodes and tasks, read while the page is visible.

import { poll, request } from "./api.js";

/**
 * @typedef {{ CPU: number, MemoryBytes: number, Received: number, Sent: number }} Usage
 * @typedef {{ Requests: number, Errors: number, Durations?: number[] }} Traffic
 * @typedef {{ Objects: (Usage & { Kind: "node" | "task", ID: string })[], Series: Record<string, Usage>,
 *   Ingress: Record<string, Traffic>, DurationBounds?: number[], MissingNodes?: string[] }} UsageReport
 */

const INTERVAL_MS = 3000;

export class CurrentUsage {
  /** @param {() => void} onChange */
  constructor(onChange) {
    /** @type {Map<string, Usage>} */
    this.byId = new Map();
    poll(INTERVAL_MS, async (signal) => {
      /** @type {UsageReport} */
      const report = await request("GET", "/drover/usage", undefined, signal);
      this.byId = new Map(report.Objects.map((object) => [object.ID, object]));
      onChange();
    });
  }

  /**
   * Returns the sum over some tasks; `undefined` if nothing is known of them.
   *
   * @param {{ ID: string }[]} tasks
   * @returns {Usage | undefined}
   */
  sum(tasks) {
    const known = tasks.flatMap((task) => this.byId.get(task.ID) ?? []);
    if (known.length === 0) return undefined;
    const add = (/** @type {Usage} */ a, /** @type {Usage} */ b) => ({
      CPU: a.CPU + b.CPU,
      MemoryBytes: a.MemoryBytes + b.MemoryBytes,
      Received: a.Received + b.Received,
      Sent: a.Sent + b.Sent,
    });
    return known.reduce(add, { CPU: 0, MemoryBytes: 0, Received: 0, Sent: 0 });
  }
}
