import assert from "node:assert/strict";
import test from "node:test";

import { markMatches, parseAnsi } from "../assets/logs/ansi.js";
import { logText } from "../assets/logs/download.js";
import { LogBuffer } from "../assets/logs/log_buffer.js";
import { indentJson, logLine } from "../assets/logs/log_line.js";
import { LogParser } from "../assets/logs/log_stream.js";
import { justBefore, linesPerReplica, logCommand, olderPage } from "../assets/logs/selection.js";

const line = (second, text = String(second)) => ({ time: `2026-01-02T20:04:0${second}.120000000Z`, task: "t1", isError: false, text });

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

test("colors become hues, and other sequences are dropped", () => {
  const spans = parseAnsi("\x1b[2J\x1b[1;32ma\x1b(B\x1b[mb\x1b]0;title\x07\x1b[38;5;196mc\x1b[38;2;0;200;210;48;5;1md\x1b[97me\x1b[");

  assert.deepEqual(spans.map(({ text, hue, isBold }) => `${text}${hue}${isBold ? "!" : ""}`), ["a2!", "b0", "c1", "d6", "e0"]);
});

test("searched text is marked in any case and across colors", () => {
  const marked = (text, search) => markMatches(parseAnsi(text), search).map((span) => (span.isMatch ? `<${span.text}>` : span.text)).join("");

  assert.equal(marked("İ \x1b[32mINFO\x1b[0m server up", "info server"), "İ <INFO>< server> up");
  assert.equal(marked("a.(-b ax(-b", "a.(-"), "<a.(->b ax(-b");
});

test("a line has the local date and time, and a bounded number of elements", () => {
  process.env.TZ = "Asia/Seoul";

  const row = JSON.stringify(logLine(line(5, "\x1b[31mx".repeat(2000)), { search: "" }));

  assert.match(row, /"2026-01-03 05:04:05\.120"/);
  assert.match(row, /"details".*"x{1900}"/);
});

test("JSON is indented without changing its values", () => {
  assert.equal(indentJson('{"id": 12345678901234567890,"a":["x\\", {"]}'), '{\n  "id": 12345678901234567890,\n  "a": [\n    "x\\", {"\n  ]\n}');
  assert.equal(indentJson("{not JSON}"), undefined);
});

test("a page has the newest lines of all tasks, and keeps its warnings", () => {
  const buffer = new LogBuffer(3);

  buffer.add([{ time: "1970-01-01T00:00:00.000000000Z", text: "w1 is missing" }, line(2), line(4, "b"), line(4, "a")]);
  buffer.add([line(1), line(3)]);

  assert.deepEqual(buffer.lines().map(({ text }) => text), ["3", "b", "a"]);
  assert.deepEqual([buffer.isFull, ...buffer.warnings], [true, "w1 is missing"]);
  assert.deepEqual([0, 50, 10000].map(linesPerReplica), [1000, 1000, 5]);
});

test("paging advances through lines with the same time", () => {
  const second = olderPage({}, [line(1), line(2)]);

  assert.deepEqual(olderPage(second, [line(1), line(1)]), { before: line(1).time, skip: "3" });
  assert.equal(justBefore("1970-01-01T00:01:40.000000000Z"), "99.999999999");
  assert.throws(() => justBefore("soon"), /not the time of a line/);
});

test("a download says what it lacks", async () => {
  const download = (count, text) => logText([Array(count).fill(line(1, text))], 100000, () => "web.1");

  assert.equal(await download(1, "\x1b[32mup"), `${line(1).time} web.1 up\n`);
  assert.match(await download(100001, "x"), /^# only the last 100,000 lines/);
  assert.match(await download(5001, "x".repeat(10000)), /^# only the last 5,000 lines/);
});

test("the command line has the same selection", () => {
  assert.equal(logCommand("web", { q: "-a b", range: "5", to: "unused" }), "drover service logs '--grep=-a b' --since=5m web");
});
