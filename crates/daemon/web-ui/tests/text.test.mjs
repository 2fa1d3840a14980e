import assert from "node:assert/strict";
import test from "node:test";

import { firstSlot, niceMaximum } from "../assets/charts/chart.js";
import { drainEffects, removalEffects, serviceEffects } from "../assets/components/forecast.js";
import { bytes, decimalBytes, duration, image, number } from "../assets/core/format.js";
import { CurrentUsage, quantile } from "../assets/core/usage.js";

test("numbers are short", () => {
  assert.deepEqual([0, 0.123, 12.34, 123.4, 12345].map(number), ["0.00", "0.12", "12.3", "123", "12,345"]);
  assert.deepEqual([0, 1023, 1536, 5 << 20].map(bytes), ["0 B", "1023 B", "1.5 KiB", "5.0 MiB"]);
  assert.deepEqual([0, 51e3, 2_139_000].map(decimalBytes), ["0B", "51kB", "2.14MB"]);
  assert.deepEqual([0, 59e3, 61e3, 90e6].map(duration), ["0 s", "59 s", "1 min", "1 d"]);
  assert.equal(image("nginx:1@sha256:abc"), "nginx:1");
  assert.deepEqual([0, 0.3, 1, 11, 99].map(niceMaximum), [1, 0.5, 1, 20, 100]);
});

test("the time axis begins with the data, and spans two minutes at least", () => {
  assert.deepEqual([[], [995], [700, 999]].map((slots) => firstSlot(slots, 1000)), [988, 988, 700]);
});

test("recent requests have their rate, latency and statuses", () => {
  const Sum = { Requests: 20, Errors: 5, Durations: [10, 10], Statuses: { 200: 5, 404: 15 } };
  const usage = new CurrentUsage({ Objects: [], Series: {}, Ingress: {}, DurationBounds: [1, 2], RecentTraffic: { web: { Seconds: 40, Sum } } });

  assert.deepEqual(usage.requests("web"), { rate: 0.5, median: 1, p99: 1.98, statuses: "404: 15, 200: 5" });
  assert.equal(usage.requests("constructor"), undefined);
});

test("quantiles are interpolated between the bounds", () => {
  assert.equal(quantile([10, 10], [1, 2], 0.5), 1);
  assert.equal(quantile([10, 10], [1, 2], 0.75), 1.5);
  assert.equal(quantile([0, 0, 5], [1, 2], 0.5), 2);
  assert.equal(quantile([0, 0], [1, 2], 0.5), undefined);
});

test("the effects of a change start with its warnings", () => {
  const db = { Name: "db", Nodes: {}, Waiting: { "no node": 1 }, Warnings: ["service db would have no running replica"] };
  const web = { Name: "web", Nodes: { m1: 2, w2: 1 }, Waiting: {} };

  assert.deepEqual(removalEffects([db, web]), ["Warning: service db would have no running replica", "web: 2 tasks on m1, 1 task on w2"]);
  assert.deepEqual(removalEffects([]), ["No task runs on this node."]);
  const Moves = [{ Volume: "data", OtherVolumes: ["uploads"], Node: "w2" }];
  assert.deepEqual(drainEffects({ Warnings: ["cache stops"], Changes: ["web moves"], Moves }), [
    "Warning: cache stops",
    "volume data, uploads moves to w2, which has its standby",
    "web moves",
  ]);
  assert.deepEqual(drainEffects({ Warnings: [], Changes: [] }), ["Nothing becomes unavailable."]);
  assert.deepEqual(serviceEffects(db), ["Warning: service db would have no running replica", "1 task would wait: no node"]);
});
