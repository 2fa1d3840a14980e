// The newest backup of each volume, and what is not covered.

import { facts, loaded, notice, pageHead, relativeTime, tag, withInlineCode } from "../components/page.js";
import { table } from "../components/table.js";
import { decimalBytes } from "../core/format.js";

/**
 * @typedef {{ Location: string, Endpoint: string, Schedule: string, Keep: string, ReadOnly: boolean, Restored: boolean }} Target
 * @typedef {{ Name: string, Node: string, Time?: string, SizeBytes: number, Status: string, Details: string, Schedule: string }} Entry
 */

/** @type {Record<string, import("../components/page.js").Meaning>} */
const MEANINGS = { ok: "good", pending: "progress", overdue: "bad", failed: "bad", lost: "bad" };

/** @type {import("../core/app.js").Section} */
export const backups = {
  path: "backups",
  label: "Backups",
  open: (app) => ({
    render: () => [
      pageHead("Backups", { summary: "The newest backup of each volume, and what is not covered" }),
      loaded(app.resource("/drover/backups"), (overview) => content(app, overview)),
    ],
  }),
};

/**
 * Says why the cluster makes no backups, if that is so.
 *
 * @param {Target} [target]
 */
function warning(target) {
  if (!target) return "The cluster has no backup target, so no volume is saved. Run `drover backup target set`.";
  if (target.Restored) return "This cluster was restored, so it makes no backups and starts no scheduled job. If it replaces the original, run `drover backup resume`.";
  if (target.ReadOnly) return "The target belongs to another cluster, so this one makes no backups. If it replaces that cluster, run `drover backup resume`.";
  return undefined;
}

/**
 * @param {import("../core/app.js").App} app
 * @param {{ Target?: Target, Subjects: Entry[] }} overview
 */
function content(app, { Target, Subjects }) {
  const text = warning(Target);
  return [
    text && notice(withInlineCode(text)),
    Target && facts([["Target", Target.Location], ["Endpoint", Target.Endpoint], ["Schedule (UTC)", Target.Schedule], ["Keep", Target.Keep]]),
    table(app, {
      label: "Backups",
      rows: Subjects,
      key: (entry) => Subjects.indexOf(entry),
      columns: [
        { title: "Name", value: ({ Name }) => Name },
        { title: "Node", class: "hide-small", value: ({ Node }) => Node },
        {
          title: "Newest backup",
          value: ({ Time }) => (Time ? Date.parse(Time) : 0),
          cell: ({ Time }) => (Time ? relativeTime(Date.parse(Time), app.state.now) : "none"),
        },
        {
          title: "Size",
          class: "number hide-small",
          value: ({ SizeBytes }) => SizeBytes,
          cell: ({ Name, Time, SizeBytes }) => Boolean(Time) && Name !== "(verification)" && decimalBytes(SizeBytes),
        },
        { title: "Status", value: ({ Status }) => Status, cell: ({ Status }) => tag(Status, MEANINGS[Status]) },
        { title: "Details", class: "wide sentence", value: ({ Details }) => Details, cell: ({ Details }) => withInlineCode(Details) },
      ],
      empty: "There is nothing to save.",
    }),
  ];
}
