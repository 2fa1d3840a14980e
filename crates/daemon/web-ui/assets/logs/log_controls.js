// The fields that select lines of a log. Their values are parameters of the address.

import { element } from "../core/dom.js";
import { compareText, dateTime, timeZone } from "../core/format.js";
import { taskName } from "../core/state.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {{ target: HTMLInputElement }} FieldEvent
 */

/** The pause in typing after which the search begins. */
const INPUT_DELAY_MS = 300;
/** Further tasks are reached through their own pages. */
const TASK_OPTIONS_MAX = 200;
const RANGES = [
  ["", "Latest"],
  ["5", "Last 5 minutes"],
  ["15", "Last 15 minutes"],
  ["60", "Last hour"],
  ["1440", "Last day"],
  ["10080", "Last week"],
  ["custom", "From … to …"],
];
/** The parameters that lead back to the latest lines. */
export const LATEST = { before: "", skip: "", at: "" };

export class LogControls {
  /** @param {App} app */
  constructor(app) {
    this.app = app;
  }

  close() {
    clearTimeout(this.timer);
  }

  /** @param {import("../core/state.js").Task[] | undefined} tasks those to choose from */
  render(tasks) {
    const oninput = (/** @type {FieldEvent} */ { target }) => {
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.set("q", target.value), INPUT_DELAY_MS);
    };
    const search = element("input", { type: "search", name: "search", placeholder: "Text, in any case ( / )", value: this.app.query("q"), oninput });
    return element(
      "div",
      { class: "log-controls", key: "log controls" },
      element("label", { class: "log-search" }, "Search", search),
      tasks && this.select("task", "Task", this.taskOptions(tasks)),
      this.select("range", `Time (${timeZone()})`, RANGES),
      this.app.query("range") === "custom" && [this.time("from", "From"), this.time("to", "To")],
    );
  }

  /**
   * @param {string} name
   * @param {string} value
   */
  set(name, value) {
    this.app.setQuery({ ...LATEST, [name]: value });
  }

  /** @param {import("../core/state.js").Task[]} tasks */
  taskOptions(tasks) {
    const { state } = this.app;
    const options = tasks.slice(0, TASK_OPTIONS_MAX).map((task) => [task.ID, `${taskName(task, state)}, ${task.State} since ${dateTime(task.Since)}`]);
    return [["", "All tasks"], ...options.sort((a, b) => compareText(a[1], b[1]))];
  }

  /**
   * @param {string} name
   * @param {string} label
   * @param {string[][]} options
   */
  select(name, label, options) {
    const value = this.app.query(name);
    const all = options.some(([known]) => known === value) ? options : [...options, [value, value]];
    const onchange = (/** @type {FieldEvent} */ { target }) => this.set(name, target.value);
    const items = all.map(([key, text]) => element("option", { key, value: key, selected: key === value }, text));
    return element("label", {}, label, element("select", { name, value, onchange }, items));
  }

  /**
   * The address has UTC, so that a link means the same in every zone.
   *
   * @param {string} name
   * @param {string} label
   */
  time(name, label) {
    const value = this.app.query(name) && dateTime(Date.parse(this.app.query(name))).replace(" ", "T");
    const onchange = (/** @type {FieldEvent} */ { target }) => {
      if (target.validity.valid) this.set(name, target.value && new Date(target.value).toISOString());
    };
    return element("label", {}, label, element("input", { type: "datetime-local", name, step: 1, min: "1971-01-01T00:00", max: "2200-01-01T00:00", value, onchange }));
  }
}
