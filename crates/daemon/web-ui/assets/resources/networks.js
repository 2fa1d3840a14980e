// The networks of the cluster, and the services in each.

import { commandBlock, emptyState, facts, link, notFound, pageHead, relativeTime, section, tag } from "../components/page.js";
import { concerns, problemList, problemsOf } from "../components/problems.js";
import { table } from "../components/table.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";
import { SERVICE_COLUMN, assignments, namesOf, stackLink, usedByColumn, withServices } from "./cells.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("./references.js").Service} Service
 * @typedef {{ Id: string, Name: string, Created: string, Driver: string, Ingress: boolean, Internal: boolean, Attachable: boolean,
 *   IPAM?: { Config?: { Subnet: string }[] }, Options?: Record<string, string>, Labels?: Record<string, string> }} Network
 */

/** Problems that `network doctor` shows although they name no network. */
const NETWORK_KINDS = ["firewall-drop", "name-unresolved", "port-unavailable"];

/** @type {(app: App) => import("../core/resources.js").Resource<Network[]>} */
const list = (app) => app.resource(`/networks?filters=${encodeURIComponent('{"scope":["swarm"]}')}`);

/** @type {import("../core/app.js").Section} */
export const networks = {
  path: "networks",
  label: "Networks",
  open: (app, { name }) => ({ render: () => (name ? [detailPage(app, name)] : listPage(app)) }),
  names: (app) => list(app).value?.map(({ Name }) => ({ name: Name, href: href("networks", Name) })) ?? [],
};

/** @param {App} app */
function listPage(app) {
  return [
    pageHead("Networks", { summary: "The networks that span all nodes" }),
    problemList(app, app.state.problems.filter((problem) => concerns(problem, "network") || NETWORK_KINDS.includes(problem.Kind))),
    withServices(app, "networks", list(app), (rows, servicesOf) =>
      table(app, {
        label: "Networks",
        rows,
        key: ({ Id }) => Id,
        columns: [
          { title: "Name", class: "wide", value: ({ Name }) => Name, cell: ({ Name }) => link("networks", Name) },
          { title: "Subnets", value: subnets },
          { title: "Type", class: "hide-small", value: (network) => properties(network).join(", ") },
          usedByColumn(({ Id }) => namesOf(servicesOf(Id))),
        ],
        empty: emptyState("There are no networks.", "drover network create --driver overlay backend"),
        sort: "Name",
      }),
    ),
  ];
}

/**
 * @param {App} app
 * @param {string} name
 */
function detailPage(app, name) {
  return withServices(app, "networks", list(app), (all, servicesOf) => {
    const network = all.find(({ Id }) => Id === name) ?? all.find(({ Name }) => Name === name);
    if (!network) return notFound("network of the cluster", name);
    const { Id, Name, Created, Options, Labels } = network;
    const addresses = (/** @type {Service} */ { Endpoint }) =>
      Endpoint?.VirtualIPs?.filter(({ NetworkID }) => NetworkID === Id).map(({ Addr }) => Addr?.split("/")[0]).join(", ");
    const columns = [SERVICE_COLUMN, { title: "Virtual IP", value: addresses }];
    return [
      pageHead(Name, { parent: ["Networks", href("networks")], tags: properties(network).map((text) => tag(text)) }),
      problemsOf(app, "network", Id),
      facts([
        ["Subnets", subnets(network)],
        ["Stack", stackLink(Labels)],
        ["Created", relativeTime(Date.parse(Created), app.state.now)],
        ["Options", assignments(Options)],
        ["Labels", assignments(Labels)],
        ["ID", element("code", {}, Id)],
      ]),
      section("Used by", table(app, { label: "Services", rows: servicesOf(Id), key: ({ Spec }) => Spec.Name, columns, empty: "No service uses it.", sort: "Service" })),
      commandBlock(commandLine("network", "inspect", Name)),
    ];
  });
}

/** @param {Network} network */
function subnets({ IPAM }) {
  return IPAM?.Config?.map(({ Subnet }) => Subnet).join(", ");
}

/** @param {Network} network */
function properties({ Driver, Ingress: ingress, Internal: internal, Attachable: attachable }) {
  return [Driver, ...Object.entries({ ingress, internal, attachable }).flatMap(([name, isSet]) => (isSet ? name : []))];
}
