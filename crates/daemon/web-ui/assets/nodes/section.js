// The pages of nodes.

import { notFound } from "../components/page.js";
import { href } from "../core/router.js";
import { NodeView } from "./node_view.js";
import { NodesView } from "./nodes_view.js";

/** @type {import("../core/app.js").Section} */
export const nodes = {
  path: "nodes",
  label: "Nodes",
  identity: ({ state }, { name }) => state.node(name)?.ID,
  names: ({ state }) => [...state.nodes.values()].map((node) => ({ name: node.Name, href: href("nodes", state.nodeReference(node)) })),
  open(app, { name }) {
    if (!name) return new NodesView(app);
    const node = app.state.node(name);
    if (node) return new NodeView(node, app);
    if (app.state.nodesNamed(name).length > 1) location.replace(href("nodes", "", "", { q: name }));
    return { render: () => [notFound("node", name)] };
  },
};
