// Requests to the Engine API of the server that this page comes from.

/**
 * Returns the URL of a path of the API. It is relative to the interface, since `drover ui` puts its secret before both.
 *
 * @param {string} path
 */
export function apiUrl(path) {
  return new URL(`../..${path}`, import.meta.url);
}

/**
 * Sends a request, and returns the response as JSON. An error has the message of the server.
 *
 * @param {string} method
 * @param {string} path
 * @param {unknown} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function request(method, path, body, signal) {
  const response = await send(method, path, body, signal);
  const text = await response.text();
  return text ? JSON.parse(text) : undefined;
}

/**
 * @param {string} method
 * @param {string} path
 * @param {unknown} [body]
 * @param {AbortSignal} [signal]
 */
async function send(method, path, body, signal) {
  const headers = body === undefined ? undefined : { "Content-Type": "application/json" };
  const content = body === undefined ? undefined : JSON.stringify(body);
  const response = await fetch(apiUrl(path), { method, headers, body: content, signal });
  if (response.ok) return response;
  const text = await response.text();
  let message = text;
  try {
    message = JSON.parse(text).message ?? text;
  } catch {
    // A proxy has responded.
  }
  throw new Error(message || `the server responded with ${response.status}`);
}

/**
 * Reads lines of JSON, and passes each on as it arrives.
 *
 * @param {string} path
 * @param {(line: any) => void} onLine
 * @param {AbortSignal} [signal]
 */
export async function readLines(path, onLine, signal) {
  const response = await send("GET", path, undefined, signal);
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks(response)) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (line) onLine(JSON.parse(line));
  }
}

/**
 * A line of a log.
 *
 * @typedef {{ time: string, task: string, isError: boolean, text: string }} LogLine
 */

/**
 * Reads the log of a service, with the time and the task of each line.
 *
 * @param {string} service
 * @param {Record<string, string>} query
 * @param {(lines: LogLine[]) => void} onLines
 * @param {AbortSignal} signal
 */
export async function readLog(service, query, onLines, signal) {
  const parameters = new URLSearchParams({ stdout: "1", stderr: "1", timestamps: "1", details: "1", ...query });
  const response = await send("GET", `/services/${service}/logs?${parameters}`, undefined, signal);
  const isFramed = response.headers.get("Content-Type") !== "application/vnd.docker.raw-stream";
  const parser = new LogParser(isFramed);
  for await (const chunk of chunks(response)) onLines(parser.parse(chunk));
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

/**
 * @param {Response} response
 * @returns {AsyncGenerator<Uint8Array>}
 */
async function* chunks(response) {
  const reader = response.body?.getReader();
  if (!reader) return;
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}

/**
 * Calls a function now, and again in intervals, as long as the page is visible.
 *
 * @param {number} milliseconds
 * @param {(signal: AbortSignal) => Promise<unknown>} action
 * @returns {() => void} Ends the calls.
 */
export function poll(milliseconds, action) {
  const abort = new AbortController();
  const run = async () => {
    while (!abort.signal.aborted) {
      if (!document.hidden) await action(abort.signal).catch(() => undefined);
      await new Promise((resolve) => setTimeout(resolve, milliseconds));
    }
  };
  void run();
  return () => abort.abort();
}
