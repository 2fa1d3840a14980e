//! Examples for the cluster, its monitoring and its hosts.

use super::Examples;

pub(super) const EXAMPLES: &[Examples] = &[
    Examples {
        commands: &["swarm init"],
        lines: &[
            ("Make this host the first manager of a new cluster", "drover swarm init"),
            (
                "Choose the address for other nodes, on a host that has several",
                "drover swarm init --advertise-addr 192.0.2.10",
            ),
        ],
    },
    Examples {
        commands: &["swarm join"],
        lines: &[(
            "Join with the token that `swarm join-token` prints on a manager",
            "drover swarm join --token TOKEN 192.0.2.10:2377",
        )],
    },
    Examples {
        commands: &["swarm join-token"],
        lines: &[
            ("Print the command that adds a worker", "drover swarm join-token worker"),
            ("Replace the token for managers", "drover swarm join-token --rotate manager"),
        ],
    },
    Examples {
        commands: &["node ls"],
        lines: &[("List the managers", "drover node ls --filter role=manager")],
    },
    Examples {
        commands: &["node update"],
        lines: &[
            (
                "Move the tasks off the node w1 before maintenance",
                "drover node update --availability drain w1",
            ),
            (
                "Label w1 for the constraint node.labels.disk==ssd",
                "drover node update --label-add disk=ssd w1",
            ),
        ],
    },
    Examples {
        commands: &["lab up"],
        lines: &[(
            "Start a cluster of three hosts that can pull public images",
            "drover lab up --managers 1 --workers 2 --egress",
        )],
    },
    Examples {
        commands: &["why"],
        lines: &[
            ("List all problems", "drover why"),
            ("Read those of web in a script", "drover why --format json web"),
        ],
    },
];
