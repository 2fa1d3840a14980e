// The links to all sections, who is connected to what, and the title of the document.

import { icon } from "../components/icon.js";
import { tag } from "../components/page.js";
import { element } from "../core/dom.js";
import { count, timeZone } from "../core/format.js";
import { href } from "../core/router.js";
import { verdict } from "../overview/verdict.js";
import { openSearch } from "./search.js";

/** @typedef {import("../core/app.js").Section} Section */

export class Navigation {
  /** Only narrow screens fold the links. */
  isFolded = true;

  /**
   * @param {import("../core/app.js").App} app
   * @param {Section[]} sections
   */
  constructor(app, sections) {
    this.app = app;
    this.sections = sections;
  }

  get current() {
    return this.sections.find(({ path }) => path === this.app.route.section);
  }

  title() {
    const { status, problemList } = this.app.connection;
    const warning = this.app.isLive ? verdict(problemList, status).total : status;
    const parts = [this.app.cluster.name, this.app.route.name, this.current?.label, "Drover"].filter(Boolean);
    return `${warning ? `(${warning}) ` : ""}${parts.join(" · ")}`;
  }

  /** @param {boolean} isFolded */
  fold(isFolded) {
    this.isFolded = isFolded;
    this.app.refresh();
  }

  render() {
    const { app, sections, isFolded } = this;
    const { status } = app.connection;
    const links = sections.filter(({ parent }) => parent === undefined).map((section) => this.link(section));
    return [
      element("button", { class: "skip-link", onclick: () => document.querySelector("main")?.focus() }, "Skip to content"),
      element("a", { class: "brand", href: href("") }, element("img", { src: "icon.svg", alt: "" }), app.cluster.name || "Drover"),
      element(
        "button",
        { class: "find", title: "Find", onclick: () => openSearch(app, sections) },
        icon("search"),
        element("span", {}, "Find"),
        element("kbd", {}, "Ctrl K"),
      ),
      element("button", { class: "menu", "aria-expanded": String(!isFolded), onclick: () => this.fold(!isFolded) }, "Menu"),
      element("nav", { class: isFolded && "folded", "aria-label": "Pages", onclick: () => this.fold(true) }, links),
      this.session(),
      element("div", { class: "connection", role: "status" }, tag(status, app.isLive ? "good" : status === "connecting" ? "idle" : "bad")),
    ];
  }

  /** @param {Section} section */
  link({ path, label }) {
    const { status, problemList } = this.app.connection;
    const problems = path === "" && verdict(problemList, status);
    const isCurrent = path === (this.current?.parent ?? this.current?.path);
    return element(
      "a",
      { href: href(path), "aria-current": isCurrent && "page" },
      icon(path || "overview"),
      label,
      problems && problems.total > 0 && tag(count(problems.total), problems.meaning),
    );
  }

  session() {
    const { access, problemList, heardAt } = this.app.connection;
    const cluster = this.app.cluster.id;
    const lines = [
      cluster && `Cluster ${cluster.slice(0, 12)}`,
      problemList?.Manager && `Manager ${problemList.Manager}`,
      heardAt > 0 && (access.User ? `User ${access.User} (${access.Role})` : `Role ${access.Role}`),
      `Times in ${timeZone()}`,
    ];
    return element("div", { class: this.isFolded ? "session folded" : "session" }, lines.map((line) => line && element("span", {}, line)));
  }
}
