// Reads the selected lines, and again after the connection was lost.

import { ApiError, message } from "../core/api.js";
import { plainText } from "./ansi.js";
import { LogBuffer } from "./log_buffer.js";
import { readLog } from "./log_stream.js";
import { PAGE_LINES, SAME_TIME_LINES_MAX, filters, justBefore, skippedLines } from "./selection.js";

/**
 * @typedef {import("./log_stream.js").LogLine} LogLine
 * @typedef {{ path: string, selection: import("./selection.js").Selection, tail: number, isRunning: () => boolean }} LogRequest
 */

/** The number of lines before and after a line. */
const CONTEXT_LINES = 100;
const RETRY_DELAY_MS = 2000;
/** A busy log is rendered no more often. */
const RENDER_INTERVAL_MS = 200;

export class LogReader {
  #abort = new AbortController();
  #isRenderDue = false;
  buffer = new LogBuffer(PAGE_LINES);
  /** @type {"reading" | "following" | "complete" | "failed"} */
  status = "reading";
  error = "";

  /**
   * @param {import("../core/app.js").App} app
   * @param {LogRequest} request
   */
  constructor(app, request) {
    this.app = app;
    this.request = request;
    void this.#run();
  }

  close() {
    this.#abort.abort();
  }

  /** @returns {{ lines: LogLine[], anchor?: LogLine }} The anchor is the line whose context was requested. */
  page() {
    const { selection } = this.request;
    const lines = this.buffer.lines();
    if (!selection.at) return { lines: lines.slice(0, Math.max(0, lines.length - skippedLines(selection))) };
    const candidates = lines.filter(({ time }) => time === selection.at);
    const anchor = candidates.find(({ text }) => plainText(text).toLowerCase().includes(selection.q?.toLowerCase() ?? "")) ?? candidates[0];
    const index = lines.indexOf(anchor);
    return { lines: anchor ? lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1) : [], anchor };
  }

  async #run() {
    const { at } = this.request.selection;
    let isTemporary = true;
    while (isTemporary && !this.#abort.signal.aborted) {
      try {
        await (at ? this.#readContext(at) : this.#readPage());
        // A followed log also ends when its manager stops.
        isTemporary = this.status === "following" && this.request.isRunning();
        this.status = isTemporary ? "reading" : "complete";
      } catch (reason) {
        // Browsers end a response with a TypeError when its connection breaks.
        isTemporary = reason instanceof ApiError ? reason.status === 0 || reason.status >= 500 : reason instanceof TypeError;
        [this.status, this.error] = ["failed", message(reason)];
      }
      this.app.refresh();
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
    }
  }

  async #readPage() {
    const { path, selection, tail } = this.request;
    const [query, skip] = [filters(selection, this.app.state.now), skippedLines(selection)];
    const until = selection.before || query.until;
    const batches = await readLog(path, { ...query, until, tail: String(tail + skip), follow: until ? "0" : "1" }, this.#abort.signal);
    [this.buffer, this.status] = [new LogBuffer(PAGE_LINES + skip), until ? "reading" : "following"];
    this.app.refresh();
    for await (const lines of batches) {
      this.buffer.add(lines);
      this.#renderSoon();
    }
  }

  /** @param {string} at */
  async #readContext(at) {
    const read = (/** @type {Record<string, string>} */ query) => readLog(this.request.path, query, this.#abort.signal);
    const buffer = new LogBuffer(2 * SAME_TIME_LINES_MAX);
    for await (const lines of await read({ until: justBefore(at), tail: String(CONTEXT_LINES) })) buffer.add(lines);
    let later = 0;
    for await (const lines of await read({ since: at })) {
      buffer.add(lines);
      later += lines.filter(({ time }) => time > at).length;
      if (later >= CONTEXT_LINES) break;
    }
    this.buffer = buffer;
  }

  #renderSoon() {
    if (this.#isRenderDue) return;
    this.#isRenderDue = true;
    setTimeout(() => {
      this.#isRenderDue = false;
      this.app.refresh();
    }, RENDER_INTERVAL_MS);
  }
}
