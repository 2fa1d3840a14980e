// The revisions of a service or a stack, and the way back to one.

import { openChangeDialog, openDialog } from "../components/dialog.js";
import { changes, diffBlock } from "../components/diff.js";
import { checkbox } from "../components/fields.js";
import { actionButton, loaded, relativeTime, tag } from "../components/page.js";
import { table } from "../components/table.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { image } from "../core/format.js";
import { revisionRows } from "./revision_rows.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("./service_api.js").Spec} Spec
 */

/**
 * @typedef {"service" | "stack"} Kind
 * @typedef {import("./revision_rows.js").Row} Row
 * @typedef {{ Name: string, Action: string, RunsOnce?: boolean, CurrentSpec?: Spec, Spec?: Spec, Warnings?: string[] }} Step
 */

/** @type {Record<string, import("../components/page.js").Meaning>} */
const MEANINGS = { succeeded: "good", pending: "progress", failed: "bad" };
/** @type {Record<string, string>} */
const REMARKS = { skip: ": it would run again", cancel: ": it starts no further tasks" };

/**
 * @param {App} app
 * @param {Kind} kind
 * @param {string} name
 * @returns {import("../core/resources.js").Resource<import("./revision_rows.js").Revision[]>}
 */
export function readRevisions(app, kind, name) {
  return app.resource(`/drover/${kind}s/${encodeURIComponent(name)}/revisions`);
}

/**
 * @param {App} app
 * @param {Kind} kind
 * @param {string} name
 * @param {string | undefined} stack
 */
export function revisions(app, kind, name, stack) {
  const releases = stack ? app.resource(`/drover/stacks/${encodeURIComponent(stack)}/releases`).value : undefined;
  return loaded(readRevisions(app, kind, name), (all) => {
    const rows = revisionRows(kind, all, releases);
    /** @type {(title: string, field: "commit" | "message" | "reason", className: string) => import("../components/table.js").Column<Row>[]} */
    const optional = (title, field, className) => (rows.some((row) => row[field]) ? [{ title, class: className, value: (row) => row[field] }] : []);
    const subject = (/** @type {{ Spec: Spec }} */ { Spec }) => (kind === "stack" ? Spec.Name : image(Spec.TaskTemplate.ContainerSpec.Image));
    const actions = (/** @type {Row} */ row) => [
      element("button", { class: "small", "aria-label": `Changes of revision ${row.number}`, onclick: () => showChanges(row) }, "Changes"),
      row !== rows[0] &&
        app.canChange(stack) &&
        actionButton(app, "Restore", () => openRestoreDialog(app, kind, name, row.number), { class: "small", "aria-label": `Restore revision ${row.number}` }),
    ];
    return table(app, {
      label: "Revisions",
      rows,
      key: ({ number }) => number,
      hasFilter: false,
      empty: "No revision is recorded.",
      columns: [
        { title: "Revision", value: ({ number }) => number },
        { title: "Created", value: ({ time }) => time, cell: ({ time }) => relativeTime(time, app.state.now) },
        { title: "User", class: "hide-small", value: ({ user }) => user },
        { title: "Action", class: "hide-small", value: ({ action }) => action },
        { title: "Outcome", value: ({ outcome }) => outcome, cell: ({ outcome }) => tag(outcome, MEANINGS[outcome]) },
        { title: kind === "stack" ? "Services" : "Image", class: "wide hide-small", value: (row) => row.changes.map(subject).join(", ") },
        ...optional("Commit", "commit", "hide-small"),
        ...optional("Message", "message", "wide sentence"),
        ...optional("Reason", "reason", "wide sentence"),
        { title: "Actions", isTitleHidden: true, cell: (row) => element("div", { class: "actions" }, actions(row)) },
      ],
    });
  });
}

/** @param {Row} row */
function showChanges(row) {
  const title = `Revision ${row.number}`;
  const blocks = row.changes.flatMap(({ Action, Spec, before }) => [
    element("h3", {}, `${Action} service ${Spec.Name}`),
    !before && Action !== "create" && element("p", { class: "muted" }, "The revision before it is no longer kept."),
    Action !== "remove" && diffBlock(changes(before ?? {}, Spec)),
  ]);
  const content = (/** @type {import("../components/dialog.js").Dialog} */ { close }) => [
    element("div", { class: "list" }, element("div", { class: "page-head" }, element("h2", {}, title), element("button", { onclick: close }, "Close")), blocks),
  ];
  openDialog(title, content, { className: "large" });
}

/**
 * @param {App} app
 * @param {Kind} kind
 * @param {string} name
 * @param {number} [number] by default, the last earlier release that has succeeded
 */
export function openRestoreDialog(app, kind, name, number) {
  const path = `/drover/${kind}s/${encodeURIComponent(name)}/rollback`;
  /** @type {{ To: number, Latest: number, Steps: Step[] }} */
  let plan;
  const options = { imagesOnly: false };
  const choices = (/** @type {string[]} */ accepted) => `${number ? `to=${number}&allImages=true&` : ""}imagesOnly=${options.imagesOnly}&acceptRisks=${accepted}`;
  openChangeDialog(app, {
    title: `Roll back ${name}`,
    confirm: "Roll back",
    className: "large",
    acceptsRisks: true,
    fields: kind === "stack" ? () => [checkbox("Restore only the images", options, "imagesOnly")] : undefined,
    preview: async (accepted) => {
      plan = await request("GET", `${path}?${choices(accepted)}`);
      const restored = options.imagesOnly ? `The images of revision ${plan.To} are` : `Revision ${plan.To} is`;
      return [`${restored} restored. The data in volumes is not.`, ...plan.Steps.flatMap(stepEffects)];
    },
    command: () => commandLine(kind, "rollback", ...(number ? ["--to", String(number)] : []), ...(options.imagesOnly ? ["--images-only"] : []), name),
    apply: (accepted) => request("POST", `${path}?latest=${plan.Latest}&${choices(accepted)}`),
  });
}

/** @param {Step} step */
export function stepEffects({ Name, Action, RunsOnce, CurrentSpec, Spec, Warnings }) {
  const runsAgain = RunsOnce && Action === "update";
  return [
    `${runsAgain || Action === "remove" ? "Warning: " : ""}${Action} service ${Name}${runsAgain ? ": it runs again" : REMARKS[Action] ?? ""}`,
    ...(CurrentSpec && Spec ? [diffBlock(changes(CurrentSpec, withScaleOf(CurrentSpec, Spec)))] : []),
    ...(Warnings ?? []).map((warning) => `Warning: ${warning}`),
  ];
}

/**
 * Returns the specification that restoring a revision writes: it undoes neither scaling nor restarts.
 *
 * @param {Spec} current
 * @param {Spec} restored
 */
function withScaleOf(current, restored) {
  const Mode = current.Mode.Replicated && restored.Mode.Replicated ? current.Mode : restored.Mode;
  return { ...restored, Mode, TaskTemplate: { ...restored.TaskTemplate, ForceUpdate: current.TaskTemplate.ForceUpdate } };
}
