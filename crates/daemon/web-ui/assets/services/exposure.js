// Who can reach a service from outside of the cluster.

import { commandBlock, loaded, tag } from "../components/page.js";
import { table } from "../components/table.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";

/**
 * @typedef {{ Address: string, Kind: string, TargetPort: number, TargetPath: string, Restrictions: string[], BoundSets: string[],
 *   SharedWith: string[] }} EntryPoint
 */

/** @type {import("../components/table.js").Column<EntryPoint>[]} */
const COLUMNS = [
  { title: "Address", value: ({ Address }) => Address },
  { title: "Kind", class: "hide-small", value: ({ Kind }) => Kind },
  { title: "Target", value: ({ TargetPort, TargetPath }) => `${TargetPort || "*"}${TargetPath}` },
  { title: "Restrictions", class: "wide", cell: ({ Restrictions: all }) => (all.length > 0 ? all.map((text) => element("div", {}, text)) : tag("none")) },
  { title: "Bound option sets", class: "hide-small", value: ({ BoundSets }) => BoundSets.join(", ") },
  { title: "Shared with", class: "hide-small", value: ({ SharedWith }) => SharedWith.join(", ") },
];

/**
 * @param {import("../core/app.js").App} app
 * @param {import("../core/state.js").Service} service
 */
export function exposure(app, { ID, Name }) {
  const empty = "The service has no route and no published port.";
  return [
    loaded(app.resource(`/drover/services/${ID}/exposure`), (/** @type {EntryPoint[]} */ rows) =>
      table(app, { label: "Exposure", rows, key: ({ Kind, Address }) => `${Kind} ${Address}`, columns: COLUMNS, hasFilter: false, empty }),
    ),
    commandBlock(commandLine("service", "exposure", Name)),
  ];
}
