// The images that services name, and those that the manager has stored.

import { loaded, pageHead, relativeTime, tabs } from "../components/page.js";
import { table } from "../components/table.js";
import { element } from "../core/dom.js";
import { bytes, image } from "../core/format.js";
import { href } from "../core/router.js";
import { groupBy } from "../core/state.js";
import { usedByColumn } from "./cells.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {{ Id: string, RepoTags?: string[], RepoDigests?: string[], Size: number, Created: number }} StoredImage
 */

const STORED_INTERVAL_MS = 15000;

/** @type {import("../core/app.js").Section} */
export const images = {
  path: "images",
  label: "Images",
  open: (app) => ({ render: () => render(app) }),
  names: ({ state }) =>
    [...new Set([...state.services.values()].map(({ Image }) => image(Image)))].map((name) => ({ name, href: href("images", "", "", { q: name }) })),
};

/** @param {App} app */
function render(app) {
  const isStored = app.route.name === "stored";
  const manager = app.state.problemList?.Manager ?? "this manager";
  return [
    pageHead("Images", { summary: isStored ? `On ${manager}; through drover-cluster.sock, on all nodes` : "As the specifications of services name them" }),
    tabs("Images", [
      ["Of services", href("images"), !isStored],
      ["Stored", href("images", "stored"), isStored],
    ]),
    isStored ? loaded(app.resource("/images/json", STORED_INTERVAL_MS), (rows) => storedTable(app, rows)) : usedTable(app),
  ];
}

/** @param {App} app */
function usedTable(app) {
  const groups = [...groupBy(app.state.services.values(), ({ Image }) => Image)];
  return table(app, {
    label: "Images of services",
    rows: groups.map(([reference, services]) => ({ reference, digest: reference.split("@")[1], names: services.map(({ Name }) => Name) })),
    key: ({ reference }) => reference,
    columns: [
      { title: "Image", class: "wide", value: ({ reference }) => image(reference) },
      { title: "Digest", value: ({ digest }) => digest, cell: ({ digest }) => (digest ? shortDigest(digest) : element("span", { class: "muted" }, "none")) },
      usedByColumn(({ names }) => names),
    ],
    empty: "There are no services.",
    sort: "Image",
  });
}

/**
 * @param {App} app
 * @param {StoredImage[]} rows
 */
function storedTable(app, rows) {
  return table(app, {
    label: "Stored images",
    rows,
    key: ({ Id }) => Id,
    columns: [
      { title: "Names", class: "wide", value: ({ RepoTags, RepoDigests }) => RepoTags?.join(", ") || RepoDigests?.map(image).join(", ") || "untagged" },
      { title: "ID", class: "hide-small", value: ({ Id }) => Id, cell: ({ Id }) => shortDigest(Id) },
      { title: "Created", value: ({ Created }) => Created, cell: ({ Created }) => Created > 0 && relativeTime(Created * 1000, app.state.now) },
      { title: "Size", class: "number", value: ({ Size }) => Size, cell: ({ Size }) => bytes(Size) },
    ],
    empty: "No image is stored.",
    sort: "Names",
  });
}

/** @param {string} digest */
function shortDigest(digest) {
  return element("code", { title: digest }, digest.replace(/^\w+:/, "").slice(0, 12));
}
