// Responses of the API that the watch stream does not cover. Each is polled for as long as the page shows it.

import { message, poll, request } from "./api.js";

/**
 * The latest response. With an error, the value is outdated.
 *
 * @template [T=any]
 * @typedef {{ value?: T, error?: string }} Resource
 */

const TIMEOUT_MS = 20000;

export class Resources {
  /** @type {Map<string, { resource: Resource, isUsed: boolean, stop?: () => void }>} */
  #entries = new Map();

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.onChange = onChange;
  }

  /**
   * @param {string} path
   * @param {number} intervalMs
   * @returns {Resource}
   */
  get(path, intervalMs) {
    const entry = this.#entries.get(path) ?? { resource: {}, isUsed: true };
    this.#entries.set(path, entry);
    entry.isUsed = true;
    entry.stop ??= poll(intervalMs, async (signal) => {
      const result = await read(path, signal);
      if (signal.aborted) return;
      entry.resource = { value: entry.resource.value, ...result };
      this.onChange();
    });
    return entry.resource;
  }

  /** Forgets the responses that nothing has asked for since the last call. */
  releaseUnused() {
    for (const [path, entry] of this.#entries) {
      if (!entry.isUsed) {
        entry.stop?.();
        this.#entries.delete(path);
      }
      entry.isUsed = false;
    }
  }

  /** Cancels the open requests, and sends all again. */
  reload() {
    for (const entry of this.#entries.values()) {
      entry.stop?.();
      entry.stop = undefined;
    }
    this.onChange();
  }
}

/**
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<Resource>}
 */
async function read(path, signal) {
  const abort = new AbortController();
  const cancel = () => abort.abort();
  const timer = setTimeout(cancel, TIMEOUT_MS);
  signal.addEventListener("abort", cancel);
  try {
    return { value: await request("GET", path, undefined, abort.signal) };
  } catch (reason) {
    return { error: abort.signal.aborted ? `no response within ${TIMEOUT_MS / 1000} s` : message(reason) };
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", cancel);
  }
}
