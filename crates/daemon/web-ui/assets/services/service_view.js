// One service: the progress of its rollout, its replicas, log, charts and former specification.

import { request } from "../core/api.js";
import { ChartsView } from "../charts/charts_view.js";
import { diff, lines, withContext } from "../components/diff.js";
import { element } from "../core/dom.js";
import { bytes, duration, image, number, plural } from "../core/format.js";
import { LogsView } from "../logs/logs_view.js";
import { openRollbackDialog, openScaleDialog } from "./service_actions.js";
import { ports, serviceTag } from "./services_view.js";
import { ROLLOUT_PHASES, desiredReplicas, meaning, taskName } from "../core/state.js";
import { terminalButton } from "./task_view.js";

/**
 * @typedef {import("../main.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 * @typedef {import("../core/state.js").Task} Task
 * @typedef {{ Tasks: string[] | null, State: string, Reason: string, Help: string,
 *   Nodes: { Name: string, Reason: string, Help: string }[] | null }} Finding
 * @typedef {import("../core/dom.js").VirtualElement} VirtualElement
 */

const TABS = /** @type {const} */ ([
  ["", "Replicas"],
  ["logs", "Log"],
  ["charts", "Charts"],
  ["changes", "Last change"],
]);
/** Replicas that are listed. More would not help anybody. */
const ROWS_MAX = 200;
/** The number of nodes that an explanation lists at first. */
const NODES_SHOWN = 5;
/** The pause between two explanations of an incomplete service. */
const EXPLANATION_MS = 2000;

export class ServiceView {
  /**
   * @param {string} id
   * @param {string} tab
   * @param {App} app
   */
  constructor(id, tab, app) {
    this.id = id;
    this.tab = tab;
    this.app = app;
    /** @type {Finding[]} */
    this.findings = [];
    this.explainedAt = 0;
    /** @type {LogsView | ChartsView | undefined} */
    this.content = undefined;
    /** @type {VirtualElement | undefined} */
    this.changes = undefined;
    if (tab === "logs") this.content = new LogsView(id, (task) => this.taskName(task), app.refresh);
    if (tab === "charts") this.content = new ChartsView("service", id, app.refresh);
    if (tab === "changes") void this.readChanges();
  }

  close() {
    this.content?.close();
  }

  afterRender() {
    if (this.content instanceof LogsView) this.content.afterRender();
  }

  /** @param {string} id */
  taskName(id) {
    const task = this.app.state.tasks.get(id);
    return task ? taskName(task, this.app.state) : id.slice(0, 8);
  }

  render() {
    const { state, role } = this.app;
    const service = state.services.get(this.id);
    if (!service) return [element("p", { class: "notice" }, "This service does not exist any more.")];
    const active = state.activeTasks().filter((task) => task.Service === this.id);
    const running = active.filter((task) => meaning(state.phase(task)) === "good").length;
    const desired = desiredReplicas(service, active);
    const hasFailed = (service.UpdateState ?? "").endsWith("paused") || service.ScheduleState === "last_run_failed";
    this.explain(running < desired || hasFailed);
    const canChange = role !== "view";
    return [
      element(
        "div",
        { class: "page-head", key: "head" },
        element("h1", {}, service.Name),
        serviceTag(service, running, desired) ?? element("span", { class: "tag good" }, "running"),
        element("span", { class: "muted" }, [image(service.Image), ports(service)].filter(Boolean).join(" · ")),
        element(
          "div",
          { class: "actions" },
          canChange &&
            service.Mode === "replicated" &&
            element("button", { onclick: () => void openScaleDialog(this.id) }, "Scale"),
          canChange &&
            service.HasPrevious &&
            element("button", { onclick: () => void openRollbackDialog(this.id) }, "Roll back"),
        ),
      ),
      this.notices(service),
      this.phases(service, active, desired),
      element(
        "nav",
        { class: "tabs", key: "tabs", "aria-label": "Parts of the service" },
        TABS.filter(([tab]) => tab !== "changes" || service.HasPrevious).map(([tab, label]) =>
          element(
            "a",
            { href: `#/services/${this.id}${tab && `/${tab}`}`, "aria-current": tab === this.tab ? "page" : null },
            label,
          ),
        ),
      ),
      element("div", { key: `tab-${this.tab}` }, this.tabContent(active)),
    ];
  }

  /**
   * @param {Task[]} active
   * @returns {VirtualElement[]}
   */
  tabContent(active) {
    if (this.content) return [this.content.render()].flat();
    if (this.tab === "changes") return [this.changes ?? element("p", { class: "muted" }, "Reading…")];
    // Former tasks explain failures.
    const { state } = this.app;
    const tasks = [...state.tasks.values()].filter((task) => task.Service === this.id);
    const failed = tasks.filter((task) => state.phase(task) === "failed");
    failed.sort((a, b) => b.Since - a.Since);
    return [taskTable([...active, ...failed.slice(0, 10)], this.app)];
  }

  /**
   * Shows how far the replicas of the current version are.
   *
   * @param {Service} service
   * @param {Task[]} active
   * @param {number} desired
   */
  phases(service, active, desired) {
    const current = active.filter((task) => task.SpecVersion === service.SpecVersion);
    const former = active.length - current.length;
    const counts = new Map(ROLLOUT_PHASES.map((phase) => [phase, 0]));
    for (const task of current) {
      const phase = /** @type {import("../core/state.js").ROLLOUT_PHASES[number]} */ (this.app.state.phase(task));
      if (counts.has(phase)) counts.set(phase, (counts.get(phase) ?? 0) + 1);
    }
    const label = `Progress: ${counts.get("serving")} of ${desired} replicas serve${former ? `, ${former} have the former version` : ""}`;
    return element(
      "ol",
      { class: "phases", key: "phases", "aria-label": label },
      [...counts].map(([phase, count]) =>
        element(
          "li",
          { class: `${count > 0 ? "active " : ""}${meaning(phase)}`, "data-phase": phase },
          element("strong", {}, count),
          phase,
        ),
      ),
    );
  }

  /** @param {Service} service */
  notices(service) {
    const isPaused = (service.UpdateState ?? "").endsWith("paused");
    return element(
      "div",
      { class: "notices", key: "notices" },
      isPaused && element("div", { class: "notice bad" }, service.UpdateMessage ?? ""),
      this.findings.map((finding) =>
        element(
          "div",
          { class: "notice progress" },
          element("strong", {}, subject(finding.Tasks ?? []), ` ${finding.State}`),
          element("p", {}, finding.Reason),
          nodeReasons(finding.Nodes ?? []),
          finding.Help && element("p", {}, `→ ${finding.Help}`),
        ),
      ),
    );
  }

  /**
   * Asks why the service is not in its desired state.
   *
   * @param {boolean} isIncomplete
   */
  explain(isIncomplete) {
    if (!isIncomplete) {
      this.findings = [];
      return;
    }
    if (Date.now() - this.explainedAt < EXPLANATION_MS) return;
    this.explainedAt = Date.now();
    const read = async () => {
      const explanation = await request("GET", `/drover/services/${this.id}/why`);
      this.findings = explanation.Findings ?? [];
      this.app.refresh();
    };
    read().catch(() => undefined);
    // What is missing may change without a change of the cluster state.
    setTimeout(this.app.refresh, EXPLANATION_MS + 100);
  }

  async readChanges() {
    const service = await request("GET", `/services/${this.id}`);
    const changed = withContext(diff(lines(service.PreviousSpec), lines(service.Spec)));
    const sign = { added: "+", removed: "−", same: " " };
    this.changes =
      changed.length === 0
        ? element("p", { class: "notice" }, "The last update changed nothing in the specification.")
        : element(
            "pre",
            { class: "diff card" },
            changed.map((line) => element("span", { class: line.kind }, `${sign[line.kind]} ${line.text}`)),
          );
    this.app.refresh();
  }
}

/**
 * Lists why nodes are not suitable. Those after the first few are folded.
 *
 * @param {{ Name: string, Reason: string }[]} nodes
 */
function nodeReasons(nodes) {
  const lines = nodes.map((node) => element("p", { class: "muted" }, `${node.Name} ${node.Reason}`));
  if (lines.length <= NODES_SHOWN + 1) return lines;
  const folded = lines.splice(NODES_SHOWN);
  return [...lines, element("details", {}, element("summary", {}, `${folded.length} more nodes`), folded)];
}

/** @param {string[]} tasks */
function subject(tasks) {
  if (tasks.length === 0) return "The service is";
  return tasks.length <= 5 ? tasks.join(", ") : `${tasks.slice(0, 5).join(", ")} and ${tasks.length - 5} more`;
}

/**
 * Lists tasks.
 *
 * @param {Task[]} tasks
 * @param {App} app
 */
export function taskTable(tasks, app) {
  const { state, usage } = app;
  if (tasks.length === 0) return element("p", { class: "notice", key: "tasks" }, "There are no tasks.");
  const headings = ["Task", "Phase", "For", "Node", "CPU", "Memory", ""];
  const isNumber = (/** @type {string} */ heading) => ["For", "CPU", "Memory"].includes(heading);
  const sorted = [...tasks].sort((a, b) =>
    taskName(a, state).localeCompare(taskName(b, state), "en", { numeric: true }),
  );
  return element(
    "div",
    { class: "table-frame", key: "tasks" },
    element(
      "table",
      {},
      element("thead", {}, element("tr", {}, headings.map((heading) => element("th", { class: isNumber(heading) ? "number" : null }, heading)))),
      element(
        "tbody",
        {},
        sorted.slice(0, ROWS_MAX).map((task) => {
          const phase = state.phase(task);
          const current = usage.byId.get(task.ID);
          const name = taskName(task, state);
          return element(
            "tr",
            { key: task.ID },
            element("td", { class: "wide" }, element("a", { href: `#/tasks/${task.ID}` }, name), task.Error && element("div", { class: phase === "failed" ? "error-text" : "muted" }, task.Error)),
            element("td", {}, element("span", { class: `tag ${meaning(phase)}` }, phase)),
            element("td", { class: "number" }, duration(state.now - task.Since)),
            element("td", {}, element("a", { href: `#/nodes/${task.Node ?? ""}` }, state.nodes.get(task.Node ?? "")?.Name ?? "")),
            element("td", { class: "number" }, current ? number(current.CPU) : "–"),
            element("td", { class: "number" }, current ? bytes(current.MemoryBytes) : "–"),
            element("td", {}, terminalButton(task, app, "small")),
          );
        }),
      ),
    ),
    sorted.length > ROWS_MAX && element("p", { class: "muted", style: "padding: 0 12px" }, `and ${plural(sorted.length - ROWS_MAX, "more task")}`),
  );
}
