import assert from "node:assert/strict";
import test from "node:test";

import { LogParser } from "../assets/logs/log_stream.js";
import { niceMaximum, quantile } from "../assets/charts/chart.js";
import { drainEffects, serviceEffects } from "../assets/components/forecast.js";
import { bytes, duration, image, number } from "../assets/core/format.js";
import { highlight } from "../assets/logs/logs_view.js";
import { color, sequence } from "../assets/terminal/terminal_view.js";

/** Encodes a line of a log as the Engine API does. */
function frame(stream, text) {
  const payload = new TextEncoder().encode(`2026-01-02T03:04:05.000000000Z com.docker.swarm.task.id=t1,x=y ${text}\n`);
  const header = new Uint8Array(8);
  header[0] = stream;
  new DataView(header.buffer).setUint32(4, payload.length);
  return [...header, ...payload];
}

test("lines of a log are parsed whatever chunks they arrive in", () => {
  const stream = Uint8Array.from([...frame(1, "täxt  <b>"), ...frame(2, "")]);
  for (const size of [1, 7, 50, 1000]) {
    const parser = new LogParser(true);
    const parsed = [];
    for (let at = 0; at < stream.length; at += size) parsed.push(...parser.parse(stream.slice(at, at + size)));

    const time = "2026-01-02T03:04:05.000000000Z";
    assert.deepEqual(parsed, [
      { time, task: "t1", isError: false, text: "täxt  <b>" },
      { time, task: "t1", isError: true, text: "" },
    ]);
  }
});

test("lines of a terminal have no frames", () => {
  const text = "2026-01-02T03:04:05Z com.docker.swarm.task.id=t1 a\r\n";

  const [line] = new LogParser(false).parse(new TextEncoder().encode(text));

  assert.deepEqual([line.task, line.text], ["t1", "a"]);
});

test("searched text is marked in any case", () => {
  const parts = highlight("An error, ERROR", "error").map((part) => (typeof part === "string" ? part : part.children));

  assert.deepEqual(parts, ["An ", ["error"], ", ", ["ERROR"]]);
});

test("numbers are short", () => {
  assert.deepEqual([0, 0.123, 12.34, 123.4, 12345].map(number), ["0.00", "0.12", "12.3", "123", "12,345"]);
  assert.deepEqual([0, 1023, 1536, 5 << 20].map(bytes), ["0 B", "1023 B", "1.5 KiB", "5.0 MiB"]);
  assert.deepEqual([0, 59e3, 61e3, 90e6].map(duration), ["0 s", "59 s", "1 min", "1 d"]);
  assert.equal(image("nginx:1@sha256:abc"), "nginx:1");
  assert.deepEqual([0, 0.3, 1, 11, 99].map(niceMaximum), [1, 0.5, 1, 20, 100]);
});

test("quantiles are interpolated between the bounds", () => {
  assert.equal(quantile([10, 10], [1, 2], 0.5), 1);
  assert.equal(quantile([10, 10], [1, 2], 0.75), 1.5);
  assert.equal(quantile([0, 0, 5], [1, 2], 0.5), 2);
  assert.equal(quantile([0, 0], [1, 2], 0.5), undefined);
});

test("keys send the sequences of a terminal", () => {
  const key = (name, modifiers = {}) => sequence({ key: name, ctrlKey: false, altKey: false, metaKey: false, shiftKey: false, ...modifiers }, false);

  assert.deepEqual([key("a"), key("ü"), key("Enter"), key("ArrowUp")], ["a", "ü", "\r", "\x1b[A"]);
  assert.deepEqual([key("c", { ctrlKey: true }), key("x", { altKey: true })], ["\x03", "\x1bx"]);
  assert.deepEqual([key("Shift"), key("F5"), key("C", { ctrlKey: true, shiftKey: true })], [undefined, undefined, undefined]);
  assert.equal(sequence({ key: "ArrowUp" }, true), "\x1bOA");
  assert.deepEqual(["1", "#010203", "16", "255", ""].map(color), ["#e06c75", "#010203", "rgb(0, 0, 0)", "rgb(238, 238, 238)", ""]);
});

test("the effects of a change start with its warnings", () => {
  const db = { Name: "db", Nodes: {}, Waiting: { "no node": 1 }, Warnings: ["service db would have no running replica"] };
  const web = { Name: "web", Nodes: { m1: 2, w2: 1 }, Waiting: {} };

  assert.deepEqual(drainEffects([db, web]), ["Warning: service db would have no running replica", "web: 2 tasks on m1, 1 task on w2"]);
  assert.deepEqual(drainEffects([]), ["No task runs on this node."]);
  assert.deepEqual(serviceEffects(db), ["Warning: service db would have no running replica", "1 task would wait: no node"]);
});
