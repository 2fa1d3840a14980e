// The watch stream, and whether the state that it has delivered is still current.

import { message, readLines, request } from "./api.js";

/** @typedef {"connecting" | "live" | "disconnected" | "no leader" | "no quorum"} Status */

/** The time without a message after which the state counts as old. Managers send one every 2 s. */
const SILENCE_MS = 4500;
/** Managers without a list of problems send one every 15 s, so that their stream is requested again after this time. */
const LEGACY_RENEWAL_MS = 2500;
/** The time limit for the start of a stream, which includes the snapshot of a large cluster. */
const CONNECT_MS = 15000;
/** The pause before the next attempt grows with the time without a message, between these bounds. */
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 3000;

export class Connection {
  /** @type {import("./access.js").Access} */
  access = { Role: "view" };
  /** Why the stream has ended; empty while it works. */
  error = "";
  /** The time of the last message. */
  heardAt = 0;
  /** The last time at which the state was live; 0 if it never was. */
  liveAt = 0;
  /**
   * What a manager without a quorum has said instead of a stream: it cannot verify users.
   *
   * @type {import("./state.js").ProblemList | undefined}
   */
  #refusal;
  #isAsking = false;
  #silenceTimer = 0;

  /**
   * @param {import("./state.js").ClusterState} state
   * @param {() => void} onChange
   * @param {() => void} onLive Called when the state is live again.
   */
  constructor(state, onChange, onLive) {
    this.state = state;
    this.onChange = onChange;
    this.onLive = onLive;
  }

  /** @returns {Status} */
  get status() {
    if (this.#refusal) return "no quorum";
    if (this.heardAt === 0 && !this.error) return "connecting";
    // Timers do not tell this after the computer has slept.
    if (this.error || Date.now() - this.heardAt >= SILENCE_MS) return "disconnected";
    if (this.state.problemList?.IsQuorumLost) return "no quorum";
    return this.state.leader ? "live" : "no leader";
  }

  /** The latest list of problems, from the stream or not. */
  get problemList() {
    return this.#refusal ?? this.state.problemList;
  }

  /** Follows the cluster state, and connects again after each interruption. */
  async follow() {
    for (;;) {
      await this.#readStream();
      this.onChange();
      if (this.error) void this.#askForQuorum();
      const pause = Math.min(RETRY_MAX_MS, Math.max(RETRY_MIN_MS, (Date.now() - this.heardAt) / 20));
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }

  /** @param {import("./state.js").WatchEvent} event */
  receive(event) {
    const wasLive = this.status === "live";
    [this.heardAt, this.error, this.#refusal] = [Date.now(), "", undefined];
    this.state.apply(event);
    this.state.clockOffset = event.Time - this.heardAt;
    if (this.status === "live") {
      this.liveAt = this.heardAt;
      if (!wasLive) this.onLive();
    }
    clearTimeout(this.#silenceTimer);
    this.#silenceTimer = setTimeout(this.onChange, SILENCE_MS);
    this.onChange();
  }

  async #readStream() {
    const abort = new AbortController();
    let timer = 0;
    const abortAfter = (/** @type {number} */ milliseconds) => {
      clearTimeout(timer);
      timer = setTimeout(() => abort.abort(), milliseconds);
    };
    const onEvent = (/** @type {import("./state.js").WatchEvent} */ event) => {
      this.receive(event);
      abortAfter(this.state.problemList ? SILENCE_MS : LEGACY_RENEWAL_MS);
    };
    try {
      abortAfter(CONNECT_MS);
      this.access = await request("GET", "/drover/access", undefined, abort.signal);
      await readLines("/drover/watch", onEvent, abort.signal, () => abortAfter(SILENCE_MS));
      this.error = "the manager has closed the connection";
    } catch (reason) {
      if (!abort.signal.aborted) this.error = message(reason);
      else if (this.status !== "live") this.error = "the manager does not answer";
    }
    clearTimeout(timer);
  }

  async #askForQuorum() {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), CONNECT_MS);
    // If this fails too, the error of the stream is shown.
    const list = await request("GET", "/drover/problems", undefined, abort.signal).catch(() => undefined);
    clearTimeout(timer);
    this.#isAsking = false;
    this.#refusal = this.error && list?.IsQuorumLost ? list : undefined;
    this.onChange();
  }
}
