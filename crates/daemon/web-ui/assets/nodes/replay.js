// The cluster state at any time of the last hour.

import { readLines } from "../core/api.js";
import { element } from "../core/dom.js";
import { timeOfDay } from "../core/format.js";
import { ClusterState } from "../core/state.js";

/**
 * @typedef {import("../core/state.js").WatchEvent} WatchEvent
 */

const HOUR_MS = 3600 * 1000;
/** The time between two steps of the playback, and how much of the history one covers. */
const STEP_MS = 100;
const PLAYBACK_MS = 2000;

export class Replay {
  /**
   * @param {number} now
   * @param {() => void} onChange
   * @param {() => void} onClose
   */
  constructor(now, onChange, onClose) {
    this.onChange = onChange;
    this.onClose = onClose;
    /** @type {WatchEvent[]} */
    this.events = [];
    this.state = new ClusterState();
    this.applied = 0;
    this.time = now;
    this.end = this.time;
    this.abort = new AbortController();
  }

  /** Reads the history, and moves to its end. */
  async read() {
    const since = (this.end - HOUR_MS) / 1000;
    await readLines(`/drover/watch?since=${since}`, (event) => this.events.push(event), this.abort.signal);
    this.moveTo(this.end);
  }

  close() {
    this.abort.abort();
    clearInterval(this.timer);
  }

  get begin() {
    return Math.max(this.end - HOUR_MS, this.events[0]?.Time ?? this.end);
  }

  /** @param {number} time */
  moveTo(time) {
    if (time < this.time || this.applied === 0) {
      this.state = new ClusterState();
      this.applied = 0;
    }
    this.time = time;
    while (this.applied < this.events.length && this.events[this.applied].Time <= Math.max(time, this.begin)) {
      this.state.apply(this.events[this.applied]);
      this.applied += 1;
    }
    this.onChange();
  }

  togglePlayback() {
    if (this.timer) {
      clearInterval(this.timer);
      this.timer = undefined;
    } else {
      if (this.time >= this.end) this.moveTo(this.begin);
      this.timer = setInterval(() => {
        this.moveTo(Math.min(this.end, this.time + PLAYBACK_MS));
        if (this.time >= this.end) this.togglePlayback();
      }, STEP_MS);
    }
    this.onChange();
  }

  render() {
    return element(
      "div",
      { class: "replay card", key: "replay" },
      element("button", { onclick: () => this.togglePlayback() }, this.timer ? "Pause" : "Play"),
      element("input", {
        type: "range",
        "aria-label": "Time",
        min: this.begin,
        max: this.end,
        step: 1000,
        value: String(this.time),
        oninput: (/** @type {any} */ event) => this.moveTo(event.target.valueAsNumber),
      }),
      element("strong", {}, timeOfDay(this.time)),
      element("button", { onclick: this.onClose }, "Back to now"),
    );
  }
}
