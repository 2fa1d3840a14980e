// Charts of the last hour for a node, a service or a task.

import { message, poll, request } from "../core/api.js";
import { chart, firstSlot } from "./chart.js";
import { loaded, notice } from "../components/page.js";
import { element } from "../core/dom.js";
import { bytes, number, plural, timeZone } from "../core/format.js";
import { quantile } from "../core/usage.js";

/**
 * @typedef {import("../core/usage.js").UsageReport} UsageReport
 * @typedef {import("./chart.js").Mark} Mark
 */

/** The time between two points, as recorded by the nodes. */
const SLOT_SECONDS = 10;

export class ChartsView {
  /**
   * @param {"node" | "service" | "task"} kind
   * @param {string} id
   * @param {() => void} onChange
   * @param {{ cpus?: number, memoryBytes?: number }} [limits]
   */
  constructor(kind, id, onChange, limits = {}) {
    this.limits = limits;
    /** @type {import("../core/resources.js").Resource<UsageReport>} */
    this.report = {};
    this.close = poll(SLOT_SECONDS * 1000, async (signal) => {
      try {
        this.report = { value: await request("GET", `/drover/usage?${kind}=${encodeURIComponent(id)}`, undefined, signal) };
      } catch (reason) {
        this.report.error = message(reason);
      }
      onChange();
    });
  }

  /** @param {Mark[]} marks */
  render(marks = []) {
    const kinds = [...new Set(marks.map(({ kind }) => kind))];
    return loaded(this.report, (report) => [
      !!report.MissingNodes?.length && notice(`${plural(report.MissingNodes.length, "node")} did not answer; values may be missing.`, "progress"),
      this.renderCharts(report, marks),
      element("p", { class: "marks muted" }, `Up to the last hour, in ${timeZone()}`, kinds.map((kind) => element("span", { class: kind }, kind))),
    ]);
  }

  /**
   * @param {UsageReport} report
   * @param {Mark[]} marks
   */
  renderCharts(report, marks) {
    const { cpus, memoryBytes } = this.limits;
    const last = Math.floor(Date.now() / 1000 / SLOT_SECONDS) - 1;
    const usage = series(report.Series);
    const first = firstSlot([...usage.keys(), ...series(report.Ingress).keys()], last);
    const slots = { first, last, seconds: SLOT_SECONDS, marks };
    const charts = [
      chart("CPU", [{ name: "", values: pick(usage, (point) => point.CPU) }], (value) => `${number(value)} CPUs`, slots, { limit: cpus }),
      chart("Memory", [{ name: "", values: pick(usage, (point) => point.MemoryBytes) }], bytes, slots, { limit: memoryBytes, isBinary: true }),
      chart(
        "Network",
        [
          { name: "in", values: pick(usage, (point) => point.Received) },
          { name: "out", values: pick(usage, (point) => point.Sent), style: "second" },
        ],
        (value) => `${bytes(value)}/s`,
        slots,
        { isBinary: true },
      ),
      ...this.trafficCharts(report, slots),
    ];
    return element("div", { class: "charts" }, charts);
  }

  /**
   * @param {UsageReport} report
   * @param {import("./chart.js").TimeAxis} slots
   */
  trafficCharts(report, slots) {
    const traffic = series(report.Ingress);
    if (traffic.size === 0) return [];
    const perSecond = (/** @type {number} */ value) => `${number(value)}/s`;
    const bounds = report.DurationBounds ?? [];
    const latency = (/** @type {number} */ share) => {
      const values = [...traffic].flatMap(([slot, point]) => {
        const value = quantile(point.Durations ?? [], bounds, share);
        return value === undefined ? [] : [/** @type {[number, number]} */ ([slot, value * 1000])];
      });
      return new Map(values);
    };
    const requests = [
      { name: "requests", values: pick(traffic, (point) => point.Requests / SLOT_SECONDS) },
      { name: "4xx", values: pick(traffic, (point) => clientErrors(point) / SLOT_SECONDS), style: "second" },
      { name: "errors", values: pick(traffic, (point) => point.Errors / SLOT_SECONDS), style: "bad" },
    ];
    const charts = [chart("Traffic", requests, perSecond, slots)];
    if ([...traffic.values()].some((point) => point.Durations)) {
      const lines = [
        { name: "p99", values: latency(0.99) },
        { name: "p50", values: latency(0.5), style: "second" },
      ];
      charts.push(chart("Latency", lines, (value) => `${number(value)} ms`, slots));
    }
    return charts;
  }
}

/** @param {import("../core/usage.js").Traffic} point */
function clientErrors({ Statuses = {} }) {
  return Object.entries(Statuses).reduce((sum, [status, count]) => (status.startsWith("4") ? sum + count : sum), 0);
}

/**
 * Returns points by their slot, in order.
 *
 * @template T
 * @param {Record<string, T>} points
 * @returns {Map<number, T>}
 */
function series(points) {
  const entries = Object.entries(points).map(([slot, point]) => /** @type {[number, T]} */ ([Number(slot), point]));
  return new Map(entries.sort(([a], [b]) => a - b));
}

/**
 * @template T
 * @param {Map<number, T>} points
 * @param {(point: T) => number} value
 * @returns {Map<number, number>}
 */
function pick(points, value) {
  return new Map([...points].map(([slot, point]) => [slot, value(point)]));
}
