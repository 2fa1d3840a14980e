// The newest lines of several tasks, in the order of their times. Pure.

/** @typedef {import("./log_stream.js").LogLine} LogLine */

const CHARACTERS_MAX = 50e6;
const WARNINGS_MAX = 5;

export class LogBuffer {
  /** @type {LogLine[]} */
  #lines = [];
  #characters = 0;
  /**
   * Messages about the log itself, such as a node that is missing.
   *
   * @type {Set<string>}
   */
  warnings = new Set();
  /** `true` if older lines may exist. */
  isFull = false;

  /** @param {number} capacity */
  constructor(capacity) {
    this.capacity = capacity;
  }

  /** @param {LogLine[]} lines */
  add(lines) {
    for (const line of lines) {
      // Those messages have no time.
      if (line.time < "1971") {
        if (this.warnings.size < WARNINGS_MAX) this.warnings.add(line.text);
      } else {
        this.#lines.push(line);
        this.#characters += line.text.length;
      }
    }
    this.isFull ||= this.#lines.length >= this.capacity || this.#characters > CHARACTERS_MAX;
    if (this.#lines.length > 2 * this.capacity || this.#characters > 2 * CHARACTERS_MAX) this.#trim();
  }

  lines() {
    this.#trim();
    return [...this.#lines];
  }

  #trim() {
    // Times have a fixed width. The lines of one write have the same time, and keep their order.
    const lines = this.#lines.sort((a, b) => Number(a.time > b.time) - Number(a.time < b.time));
    let dropped = 0;
    while (lines.length - dropped > this.capacity || this.#characters > CHARACTERS_MAX) this.#characters -= lines[dropped++].text.length;
    lines.splice(0, dropped);
  }
}
