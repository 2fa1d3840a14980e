// Current resource usage of nodes and tasks, and traffic of services. Pure.

/**
 * @typedef {{ CPU: number, MemoryBytes: number, Received: number, Sent: number }} Usage
 * @typedef {{ Requests: number, Errors: number, Durations?: number[], Statuses?: Record<string, number> }} Traffic
 * @typedef {{ Objects: (Usage & { Kind: "node" | "task", ID: string })[], Series: Record<string, Usage>,
 *   Ingress: Record<string, Traffic>, Traffic?: Record<string, Traffic>,
 *   RecentTraffic?: Record<string, { Seconds: number, Sum: Traffic }>,
 *   Disks?: Record<string, { FreeBytes: number, TotalBytes: number }>, DurationBounds?: number[],
 *   MissingNodes?: string[] }} UsageReport
 */

/** The interval in which nodes count traffic. */
const INTERVAL_SECONDS = 10;
const STATUSES_MAX = 5;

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
   * Returns the requests of a service in the last two minutes, with latencies in seconds; `undefined` without any.
   *
   * @param {string} name
   */
  requests(name) {
    const recent = Object.hasOwn(this.report?.RecentTraffic ?? {}, name) ? this.report?.RecentTraffic?.[name] : undefined;
    if (!recent) return undefined;
    const { Requests, Durations = [], Statuses = {} } = recent.Sum;
    const latency = (/** @type {number} */ share) => quantile(Durations, this.report?.DurationBounds ?? [], share) ?? 0;
    const frequent = Object.entries(Statuses).sort(([, a], [, b]) => b - a);
    const statuses = frequent.slice(0, STATUSES_MAX).map(([status, count]) => `${status}: ${count}`);
    return { rate: Requests / recent.Seconds, median: latency(0.5), p99: latency(0.99), statuses: statuses.join(", ") };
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

/**
 * Returns a duration that a share of requests does not exceed, as Prometheus computes it from a histogram.
 *
 * @param {number[]} counts requests by duration
 * @param {number[]} bounds the upper bounds of all buckets but the last, in seconds
 * @param {number} share
 * @returns {number | undefined} seconds; `undefined` without requests
 */
export function quantile(counts, bounds, share) {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let below = 0;
  for (const [index, count] of counts.entries()) {
    if (below + count >= share * total && count > 0) {
      const [low, high] = [bounds[index - 1] ?? 0, bounds[index] ?? bounds[bounds.length - 1]];
      return low + (high - low) * ((share * total - below) / count);
    }
    below += count;
  }
  return bounds[bounds.length - 1];
}
