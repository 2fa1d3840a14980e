// Problems, as the managers have computed them.

import { element } from "../core/dom.js";
import { dateTime, duration, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { commandBlock, tag, withInlineCode } from "./page.js";
import { silenceButton } from "./silence.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Problem} Problem
 */

/** Pages of objects show this many problems, and each problem this many facts. Further ones are folded. */
const UNFOLDED_MAX = 3;

/**
 * Returns `true` if a problem concerns an object, or any object of a kind.
 *
 * @param {Problem} problem
 * @param {string} kind
 * @param {string} [name] a name or an id
 */
export function concerns(problem, kind, name) {
  return [problem.Object, ...problem.Related].some(({ Kind, ID, Name }) => Kind === kind && [undefined, ID, Name].includes(name));
}

/**
 * @param {App} app
 * @param {string} kind
 * @param {string} [name]
 */
export function problemsOf(app, kind, name) {
  return selectedProblems(app, (problem) => concerns(problem, kind, name));
}

/**
 * Lists some of the problems; those that are silenced are folded.
 *
 * @param {App} app
 * @param {(problem: Problem) => boolean} isSelected
 */
export function selectedProblems(app, isSelected) {
  const list = problemList(app, app.state.problems.filter(isSelected));
  const silenced = app.state.problemList?.Silenced?.filter(({ Problem }) => isSelected(Problem)) ?? [];
  if (silenced.length > 0) list.children.push(element("div", { key: "silenced" }, folded(plural(silenced.length, "silenced problem"), silencedList(app, silenced))));
  return list;
}

/**
 * @param {App} app
 * @param {import("../core/state.js").Silenced[]} silenced
 */
export function silencedList(app, silenced) {
  return element("div", { class: "notices" }, silenced.map((silence) => card(app, silence.Problem, silence)));
}

/**
 * @param {App} app
 * @param {Problem[]} problems
 */
export function problemList(app, problems, unfolded = UNFOLDED_MAX) {
  const cards = problems.map((problem) => card(app, problem));
  const rest = cards.splice(unfolded);
  const more = rest.length > 0 && folded(plural(rest.length, "more problem"), element("div", { class: "notices" }, rest));
  return element("div", { class: "notices", key: "problems" }, cards, more);
}

/**
 * @param {App} app
 * @param {Problem} problem
 * @param {import("../core/state.js").Silenced} [silence]
 */
function card(app, problem, silence) {
  const { state } = app;
  const { ID, Severity, Object: object, Since, Cause, Evidence, Output, Remedy } = problem;
  const list = (/** @type {string[]} */ facts) => element("ul", { class: "muted" }, facts.map((fact) => element("li", {}, fact)));
  const [first, rest] = [Evidence.slice(0, UNFOLDED_MAX), Evidence.slice(UNFOLDED_MAX)];
  const output = element("pre", {}, Output.join("\n").replace(/\x1b\[[0-?]*[ -/]*[@-~]/g, ""));
  return element(
    "article",
    { class: `problem card ${silence ? "silenced" : Severity}`, key: ID, "data-problem": ID },
    element(
      "div",
      {},
      element(
        "div",
        { class: "subject" },
        tag(Severity, silence ? "idle" : Severity === "critical" ? "bad" : "progress"),
        element("a", { href: objectHref(object, state) }, object.Kind === "cluster" ? "cluster" : `${object.Kind} ${object.Name}`),
        element("time", { class: "muted", title: dateTime(Since) }, `for ${duration(state.now - Since)}`),
      ),
      element("p", { class: "cause" }, Cause),
      first.length > 0 && list(first),
      rest.length > 0 && folded("More evidence", list(rest)),
      Output.length > UNFOLDED_MAX ? folded(`Last ${Output.length} lines of output`, output) : Output.length > 0 && output,
    ),
    element(
      "div",
      {},
      Remedy.Text && element("p", {}, element("span", { class: "muted" }, "Remedy: "), withInlineCode(Remedy.Text)),
      Remedy.Node && element("p", { class: "muted" }, `On node ${Remedy.Node}${Remedy.Command ? ":" : ""}`),
      Remedy.Command && commandBlock(Remedy.Command),
      Remedy.Risk && Remedy.Risk !== "none" && element("p", {}, element("span", { class: "muted" }, "Caution: "), withInlineCode(Remedy.Risk)),
      silence && element("p", { class: "muted" }, silence.Until ? `Silenced until ${dateTime(silence.Until)}` : "Silenced by the label drover.silence"),
      silence?.Comment && element("p", {}, silence.Comment),
      silenceButton(app, problem, silence),
    ),
  );
}

/**
 * @param {string} summary
 * @param {import("../core/dom.js").VirtualElement} content
 */
function folded(summary, content) {
  return element("details", { key: content.tag }, element("summary", { class: "muted" }, summary), content);
}

/**
 * @param {import("../core/state.js").ProblemObject} object
 * @param {import("../core/state.js").ClusterState} state
 */
function objectHref({ Kind, ID, Name }, state) {
  if (Kind === "service" || Kind === "network") return href(`${Kind}s`, Name);
  if (Kind === "volume" || Kind === "route") return href(`${Kind}s`, "", "", { q: Name });
  const node = state.nodes.get(ID);
  return href("nodes", node && state.nodeReference(node));
}
