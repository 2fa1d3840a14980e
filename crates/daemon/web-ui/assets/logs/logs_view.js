// The merged log of a stack, a service or a task. The nodes search it.

import { commandBlock, notice } from "../components/page.js";
import { element } from "../core/dom.js";
import { count, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { taskName } from "../core/state.js";
import { DOWNLOAD_PAGES, logText, saveFile } from "./download.js";
import { LATEST, LogControls } from "./log_controls.js";
import { logLine } from "./log_line.js";
import { LogReader } from "./log_reader.js";
import { readLog } from "./log_stream.js";
import { PAGE_LINES, filters, linesPerReplica, logCommand, logPath, olderPage } from "./selection.js";

/**
 * @typedef {import("./log_stream.js").LogLine} LogLine
 * @typedef {import("./selection.js").LogSource} LogSource
 */

/** The distance from the end within which the view keeps following. */
const END_DISTANCE_PIXELS = 30;
/** Names of tasks are aligned up to this many characters. */
const SOURCE_WIDTH_MAX = 28;

export class LogsView {
  /** @type {ReturnType<LogReader["page"]>} */
  page = { lines: [] };
  /** @type {WeakMap<LogLine, import("../core/dom.js").VirtualElement>} */
  rows = new WeakMap();
  nextKey = 0;
  /** @type {LogLine | undefined} */
  shownAnchor;
  /** The lines stay as they are while the user reads or selects them. */
  isPaused = false;
  /** Where the view was last scrolled to by this page. */
  scrollTop = 0;
  isDownloading = false;
  abort = new AbortController();

  /**
   * @param {import("../core/app.js").App} app
   * @param {LogSource} source
   */
  constructor(app, source) {
    this.app = app;
    this.source = source;
    this.controls = new LogControls(app);
    this.connection = this.currentConnection();
    this.reader = this.read();
  }

  close() {
    this.reader.close();
    this.controls.close();
    this.abort.abort();
  }

  /** @returns {LogSource} */
  get selectedSource() {
    const task = this.source.task ?? this.app.query("task");
    return task ? { task } : this.source;
  }

  /** @param {LogSource} source */
  tasksOf({ stack, service, task }) {
    const { state } = this.app;
    if (task) return [state.tasks.get(task) ?? []].flat();
    const services = service ? [state.service(service) ?? []].flat() : [...state.services.values()].filter(({ Stack }) => Stack === stack);
    return services.flatMap(({ ID }) => state.tasksOf(ID)).filter(({ Node }) => Node);
  }

  /** @param {string} id */
  taskName(id) {
    const task = this.app.state.tasks.get(id);
    return task ? taskName(task, this.app.state) : id.slice(0, 12);
  }

  currentConnection() {
    return this.app.isLive ? this.app.state.problemList?.Manager ?? "" : undefined;
  }

  read() {
    const source = this.selectedSource;
    const replicas = new Set(this.tasksOf(source).map(({ ID }) => this.taskName(ID))).size;
    const isRunning = () => !source.task || this.app.state.tasks.get(source.task)?.State === "running";
    return new LogReader(this.app, { path: logPath(source), selection: this.app.route.query, tail: linesPerReplica(replicas), isRunning });
  }

  /** Reads again for another selection, and after a change of the manager: the stream of a lost one just falls silent. */
  updateReader() {
    const connection = this.currentConnection();
    const isOtherSelection = JSON.stringify(this.app.route.query) !== JSON.stringify(this.reader.request.selection);
    const hasReconnected = connection !== undefined && connection !== this.connection && this.reader.status !== "complete";
    this.connection = connection;
    if (isOtherSelection) [this.isPaused, this.scrollTop] = [false, 0];
    if (!isOtherSelection && !hasReconnected) return;
    this.reader.close();
    this.reader = this.read();
  }

  render() {
    this.updateReader();
    if (!this.isPaused || this.reader.status === "complete") this.page = this.reader.page();
    const { buffer, status, error, request } = this.reader;
    const name = this.selectedSource.task ?? this.source.service;
    const notices = [
      status === "failed" && notice(`The log cannot be read: ${error}`, "bad"),
      buffer.warnings.size > 0 && notice([...buffer.warnings].join("\n"), "progress"),
      request.tail < PAGE_LINES && notice(`Each of the many replicas contributes its last ${count(request.tail)} lines. Search, or choose a task, to see others.`),
    ];
    return [
      this.controls.render(this.source.task ? undefined : this.tasksOf(this.source)),
      element("div", { class: "notices", key: "log notices" }, notices),
      element("div", { class: "log-frame card", key: "log" }, this.renderBar(), this.renderLines()),
      name && commandBlock(logCommand(name, request.selection)),
    ];
  }

  renderBar() {
    const { lines } = this.page;
    const { selection } = this.reader.request;
    const button = (/** @type {string} */ text, /** @type {() => void} */ onclick) => element("button", { type: "button", class: "small", key: text, onclick }, text);
    const show = (/** @type {Record<string, string>} */ values) => location.assign(this.href(values));
    return element(
      "div",
      { class: "log-bar" },
      element("span", { class: "muted" }, [plural(lines.length, "line"), this.statusText()].filter(Boolean).join(" · ")),
      this.isPaused && this.reader.status === "following" && button("Resume", () => this.setPaused(false)),
      (selection.at || selection.before) && button("Latest lines", () => show(LATEST)),
      this.reader.buffer.isFull && lines.length > 0 && button("Older lines", () => show(olderPage(selection, lines))),
      this.isDownloading ? "Downloading…" : button("Download", () => this.download()),
    );
  }

  statusText() {
    const { status, request } = this.reader;
    if (status === "complete") return request.selection.at && "around the marked one";
    if (status === "failed" || !this.app.isLive) return "interrupted";
    return status === "reading" ? "reading…" : this.isPaused ? "paused" : "following";
  }

  emptyText() {
    const { status, request } = this.reader;
    if (status === "failed") return "";
    if (status === "reading") return "Reading…";
    if (request.selection.at) return "The log no longer has this line.";
    return `${request.selection.q ? `No line matches “${request.selection.q}”` : "No lines"}${status === "following" ? " so far" : ""}.`;
  }

  renderLines() {
    const { lines } = this.page;
    const names = [...new Set(lines.map(({ task }) => task))].map((task) => this.taskName(task));
    const width = Math.min(SOURCE_WIDTH_MAX, Math.max(0, ...names.map((name) => name.length)));
    const onscroll = (/** @type {{ currentTarget: Element }} */ { currentTarget: frame }) => {
      const isAtEnd = frame.scrollTop + frame.clientHeight >= frame.scrollHeight - END_DISTANCE_PIXELS;
      if (this.isPaused || frame.scrollTop !== this.scrollTop) this.setPaused(!isAtEnd);
    };
    const onpointerdown = () => lines.length > 0 && this.setPaused(true);
    return element(
      "div",
      { class: "log", style: `--source-width: ${width}ch`, tabindex: 0, role: "log", "aria-live": "off", "aria-label": "Log", onscroll, onpointerdown },
      lines.length > 0 ? lines.map((line) => this.row(line)) : element("p", { class: "muted" }, this.emptyText()),
    );
  }

  /** @param {LogLine} line */
  row(line) {
    const row =
      this.rows.get(line) ??
      logLine(line, {
        key: this.nextKey++,
        source: this.source.task ? "" : this.taskName(line.task),
        search: this.app.query("q"),
        contextHref: this.href({ ...LATEST, task: line.task, at: line.time }),
        isAnchor: line === this.page.anchor,
      });
    this.rows.set(line, row);
    return row;
  }

  /** @param {Record<string, string>} values */
  href(values) {
    const { section, name, tab, query } = this.app.route;
    return href(section, name, tab, { ...query, ...values });
  }

  /** @param {boolean} isPaused */
  setPaused(isPaused) {
    if (isPaused !== this.isPaused) this.app.refresh();
    this.isPaused = isPaused;
  }

  /** Scrolls to the newest line, or once to the marked one. */
  afterRender() {
    const frame = document.querySelector(".log");
    const { lines, anchor } = this.page;
    if (!frame || this.isPaused || (anchor && anchor === this.shownAnchor) || lines.length === 0) return;
    this.shownAnchor = anchor;
    const marked = /** @type {HTMLElement | null} */ (frame.querySelector("[aria-current]"));
    frame.scrollTop = marked ? marked.offsetTop - frame.clientHeight / 2 : frame.scrollHeight;
    this.scrollTop = frame.scrollTop;
  }

  async download() {
    const { path, selection } = this.reader.request;
    const tail = this.reader.request.tail * DOWNLOAD_PAGES;
    const { stack, service, task = "" } = this.selectedSource;
    this.isDownloading = true;
    this.app.refresh();
    try {
      const batches = await readLog(path, { ...filters(selection, this.app.state.now), tail: String(tail) }, this.abort.signal);
      saveFile(`${stack ?? service ?? this.taskName(task)}.log`, await logText(batches, tail, (id) => this.taskName(id)));
    } catch (reason) {
      this.app.showError(this.abort.signal.aborted ? "The download ended with its page." : reason);
    }
    this.isDownloading = false;
    this.app.refresh();
  }
}
