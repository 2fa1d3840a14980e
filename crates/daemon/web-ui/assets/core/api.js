// Requests to the Engine API of the server that this page comes from.

import { openSocket } from "./socket.js";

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
export async function send(method, path, body, signal) {
  const headers = body === undefined ? undefined : { "Content-Type": "application/json" };
  const content = body === undefined ? undefined : JSON.stringify(body);
  const response = await fetch(apiUrl(path), { method, headers, body: content, signal }).catch((reason) => {
    if (signal?.aborted) throw reason;
    throw new ApiError(`the server cannot be reached${method === "GET" ? "" : "; the request may have taken effect"}`, 0);
  });
  if (response.ok) return response;
  throw new ApiError(errorText(await response.text()) || `the server responded with ${response.status}`, response.status);
}

/**
 * Opens an endless response. Browsers do not tell why a WebSocket was refused, so a plain request follows then.
 *
 * @param {string} path
 * @param {AbortSignal} [signal]
 */
export async function follow(path, signal) {
  return (await openSocket(apiUrl(path), signal)) ?? send("GET", path, undefined, signal);
}

/** A request that has failed. */
export class ApiError extends Error {
  /**
   * @param {string} text
   * @param {number} status 0 without a response
   */
  constructor(text, status) {
    super(text);
    this.status = status;
  }
}

/**
 * Returns the message in the body of a response, without the prefix that exists for Docker's clients.
 *
 * @param {string} body
 * @returns {string}
 */
export function errorText(body) {
  try {
    return JSON.parse(body).message.replace(/rpc error: code = \w+ desc = /g, "");
  } catch {
    // A proxy has responded.
    return body.trim();
  }
}

/** @param {unknown} reason */
export function message(reason) {
  return reason instanceof Error ? reason.message : String(reason);
}

/**
 * Reads lines of JSON, and passes each on as it arrives.
 *
 * @param {string} path
 * @param {(line: any) => void} onLine
 * @param {AbortSignal} [signal]
 * @param {() => void} [onProgress] Called for each part of a line.
 */
export async function readLines(path, onLine, signal, onProgress) {
  const response = await follow(path, signal);
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks(response)) {
    onProgress?.();
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    for (const line of lines) if (line) onLine(JSON.parse(line));
  }
}

/**
 * @param {Response} response
 * @returns {AsyncGenerator<Uint8Array>}
 */
export async function* chunks(response) {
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
