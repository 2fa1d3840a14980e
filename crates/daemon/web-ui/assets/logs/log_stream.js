// Logs in the format of the Engine API.

import { chunks, follow, send } from "../core/api.js";

/**
 * A line of a log.
 *
 * @typedef {{ time: string, task: string, isError: boolean, text: string }} LogLine
 */

/**
 * Opens a log, and returns its lines in batches, with the time and the task of each.
 *
 * @param {string} path
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 */
export async function readLog(path, query, signal) {
  const parameters = new URLSearchParams({ stdout: "1", stderr: "1", timestamps: "1", details: "1", ...query });
  const target = `${path}?${parameters}`;
  return batches(await (query.follow === "1" ? follow(target, signal) : send("GET", target, undefined, signal)));
}

/** @param {Response} response */
async function* batches(response) {
  const parser = new LogParser(response.headers.get("Content-Type") !== "application/vnd.docker.raw-stream");
  for await (const chunk of chunks(response)) yield parser.parse(chunk);
  // The last line of a terminal may have no line feed.
  if (!parser.isFramed && parser.rest.length > 0) yield parser.parse(Uint8Array.of(10));
}

/** Parses a log in the format of the Engine API. */
export class LogParser {
  /** @param {boolean} isFramed Lines of programs without a terminal come in frames. */
  constructor(isFramed) {
    this.isFramed = isFramed;
    this.rest = new Uint8Array();
    this.decoder = new TextDecoder();
  }

  /**
   * @param {Uint8Array} chunk
   * @returns {LogLine[]}
   */
  parse(chunk) {
    const bytes = new Uint8Array(this.rest.length + chunk.length);
    bytes.set(this.rest);
    bytes.set(chunk, this.rest.length);
    const lines = [];
    let start = 0;
    for (;;) {
      const end = this.isFramed ? frameEnd(bytes, start) : bytes.indexOf(10, start) + 1;
      if (end === 0 || end > bytes.length) break;
      const text = this.decoder.decode(bytes.subarray(start + (this.isFramed ? 8 : 0), end));
      lines.push(parseLine(text.replace(/\r?\n$/, ""), this.isFramed && bytes[start] === 2));
      start = end;
    }
    this.rest = bytes.slice(start);
    return lines;
  }
}

/**
 * Returns the end of a frame; 0 if its header is incomplete.
 *
 * @param {Uint8Array} bytes
 * @param {number} start
 */
function frameEnd(bytes, start) {
  if (bytes.length < start + 8) return 0;
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(start + 4);
  return start + 8 + length;
}

/**
 * Parses `TIME DETAILS TEXT`.
 *
 * @param {string} line
 * @param {boolean} isError
 * @returns {LogLine}
 */
function parseLine(line, isError) {
  const [, time = "", details = "", text = line] = /^(\S*) (\S*) ?([^]*)$/.exec(line) ?? [];
  const task = /com\.docker\.swarm\.task\.id=([^,]*)/.exec(details)?.[1] ?? "";
  return { time, task, isError, text };
}
