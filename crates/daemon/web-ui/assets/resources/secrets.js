// Secrets and configs, and the services that use them.

import { actionButton, commandBlock, emptyState, facts, link, notFound, notice, pageHead, relativeTime, section } from "../components/page.js";
import { table } from "../components/table.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { bytes } from "../core/format.js";
import { href } from "../core/router.js";
import { SERVICE_COLUMN, assignments, namesOf, stackLink, usedByColumn, withServices } from "./cells.js";
import { openCreateDialog } from "./create_dialog.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {{ ID: string, CreatedAt: string, Spec: { Name: string, Labels?: Record<string, string>, Data?: string } }} Secret
 * @typedef {{ noun: string, path: "secrets" | "configs", label: string, summary: string }} Kind
 */

/** The list of configs has their contents. */
const INTERVAL_MS = 15000;
/** What managers send instead of a content that the user may not see. */
const MASK = btoa("***");

export const secrets = sectionOf({ noun: "secret", path: "secrets", label: "Secrets", summary: "Confidential files for services" });
export const configs = sectionOf({ noun: "config", path: "configs", label: "Configs", summary: "Configuration files for services" });

/**
 * @param {Kind} kind
 * @returns {import("../core/app.js").Section}
 */
function sectionOf(kind) {
  return {
    path: kind.path,
    label: kind.label,
    open: (app, { name }) => ({ render: () => (name ? [detailPage(app, kind, name)] : listPage(app, kind)) }),
    names: (app) => list(app, kind.path).value?.map(({ Spec }) => ({ name: Spec.Name, href: href(kind.path, Spec.Name) })) ?? [],
  };
}

/** @type {(app: App, path: string) => import("../core/resources.js").Resource<Secret[]>} */
const list = (app, path) => app.resource(`/${path}`, INTERVAL_MS);

/**
 * @param {App} app
 * @param {Kind} kind
 */
function listPage(app, { noun, path, label, summary }) {
  const created = (/** @type {Secret} */ { CreatedAt }) => Date.parse(CreatedAt);
  return [
    pageHead(label, { summary, actions: app.role !== "view" && actionButton(app, `Create a ${noun}`, () => openCreateDialog(app, noun), { class: "primary" }) }),
    withServices(app, path, list(app, path), (rows, servicesOf) =>
      table(app, {
        label,
        rows,
        key: ({ ID }) => ID,
        columns: [
          { title: "Name", class: "wide", value: ({ Spec }) => Spec.Name, cell: ({ Spec }) => link(path, Spec.Name) },
          usedByColumn(({ Spec }) => namesOf(servicesOf(Spec.Name))),
          { title: "Stack", class: "hide-small", cell: ({ Spec }) => stackLink(Spec.Labels) },
          { title: "Created", value: created, cell: (row) => relativeTime(created(row), app.state.now) },
        ],
        empty: emptyState(`There are no ${path}.`, commandLine(noun, "create", "NAME", "FILE")),
        sort: "Name",
      }),
    ),
  ];
}

/**
 * @param {App} app
 * @param {Kind} kind
 * @param {string} name
 */
function detailPage(app, { noun, path, label }, name) {
  return withServices(app, path, list(app, path), (all, servicesOf) => {
    const found = all.find(({ ID }) => ID === name) ?? all.find(({ Spec }) => Spec.Name === name);
    if (!found) return notFound(noun, name);
    const { Name, Labels, Data = "" } = found.Spec;
    const rows = servicesOf(Name);
    return [
      pageHead(Name, { parent: [label, href(path)] }),
      facts([
        ["Stack", stackLink(Labels)],
        ["Created", relativeTime(Date.parse(found.CreatedAt), app.state.now)],
        ["Labels", assignments(Labels)],
        ["ID", element("code", {}, found.ID)],
      ]),
      section("Used by", table(app, { label: "Services", rows, key: ({ Spec }) => Spec.Name, columns: [SERVICE_COLUMN], empty: "No service uses it.", sort: "Service", hasFilter: false })),
      section("Content", path === "secrets" ? notice("The content of a secret cannot be read back.") : configContent(app, Data)),
      commandBlock(commandLine(noun, "inspect", Name)),
    ];
  });
}

/**
 * @param {App} app
 * @param {string} base64
 */
function configContent({ role }, base64) {
  if (base64 === MASK && role !== "admin") return notice("Only administrators and those who deploy its stack see the content.");
  const content = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  if (content.includes(0)) return notice(`${bytes(content.length)} of binary data.`);
  return element("pre", { class: "card config-content" }, new TextDecoder().decode(content));
}
