// Current resource usage of nodes and tasks, and traffic of services. Pure.

/**
 * @typedef {{ CPU: number, MemoryBytes: number, Received: number, Sent: number }} Usage
 * @typedef {{ Requests: number, Errors: number, Durations?: number[] }} Traffic
 * @typedef {{ Objects: (Usage & { Kind: "node" | "task", ID: string })[], Series: Record<string, Usage>,
 *   Ingress: Record<string, Traffic>, Traffic?: Record<string, Traffic>,
 *   Disks?: Record<string, { FreeBytes: number, TotalBytes: number }>, DurationBounds?: number[],
 *   MissingNodes?: string[] }} UsageReport
 */

/** The interval in which nodes count traffic. */
const INTERVAL_SECONDS = 10;

export class CurrentUsage {
  /** @param {UsageReport | undefined} report */
  constructor(report) {
    this.report = report;
    /** @type {Map<string, Usage>} */
    this.byId = new Map(report?.Objects.map((object) => [object.ID, object]));
    this.trafficByService = new Map(Object.entries(report?.Traffic ?? {}));
  }

  /**
   * Returns the requests and errors per second of some services; `undefined` if none has any.
   *
   * @param {string[]} names
   */
  traffic(names) {
    const points = names.flatMap((name) => this.trafficByService.get(name) ?? []);
    if (points.length === 0) return undefined;
    const rate = (/** @type {"Requests" | "Errors"} */ field) => points.reduce((sum, point) => sum + point[field], 0) / INTERVAL_SECONDS;
    return { requests: rate("Requests"), errors: rate("Errors") };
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
