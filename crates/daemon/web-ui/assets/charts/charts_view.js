// Charts of the last hour for a node, a service or a task.

import { poll, request } from "../core/api.js";
import { chart, quantile } from "./chart.js";
import { element } from "../core/dom.js";
import { bytes, number } from "../core/format.js";

/**
 * @typedef {import("../core/usage.js").UsageReport} UsageReport
 * @typedef {import("../core/dom.js").VirtualElement} VirtualElement
 */

/** The time between two points, as recorded by the nodes. */
const SLOT_SECONDS = 10;
const SLOTS = 360;

export class ChartsView {
  /**
   * @param {"node" | "service" | "task"} kind
   * @param {string} id
   * @param {() => void} onChange
   */
  constructor(kind, id, onChange) {
    /** @type {UsageReport | undefined} */
    this.report = undefined;
    this.close = poll(SLOT_SECONDS * 1000, async (signal) => {
      this.report = await request("GET", `/drover/usage?${kind}=${encodeURIComponent(id)}`, undefined, signal);
      onChange();
    });
  }

  /** @returns {VirtualElement} */
  render() {
    const { report } = this;
    if (!report) return element("p", { class: "notice" }, "Reading the last hour…");
    const last = Math.floor(Date.now() / 1000 / SLOT_SECONDS) - 1;
    const slots = { first: last - SLOTS + 1, last, seconds: SLOT_SECONDS };
    const usage = series(report.Series);
    const charts = [
      chart("CPU", [{ name: "", values: pick(usage, (point) => point.CPU) }], (value) => `${number(value)} CPUs`, slots),
      chart("Memory", [{ name: "", values: pick(usage, (point) => point.MemoryBytes) }], bytes, slots),
      chart(
        "Network",
        [
          { name: "in", values: pick(usage, (point) => point.Received) },
          { name: "out", values: pick(usage, (point) => point.Sent), style: "second" },
        ],
        (value) => `${bytes(value)}/s`,
        slots,
      ),
      ...this.trafficCharts(report, slots),
    ];
    return element("div", { class: "charts" }, charts);
  }

  /**
   * @param {UsageReport} report
   * @param {{ first: number, last: number, seconds: number }} slots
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
      { name: "errors", values: pick(traffic, (point) => point.Errors / SLOT_SECONDS), style: "bad" },
    ];
    const charts = [chart("Published ports", requests, perSecond, slots)];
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
