//! Examples for stacks, services and the objects that they use.

use super::Examples;

pub(super) const EXAMPLES: &[Examples] = &[
    Examples {
        commands: &["stack history"],
        lines: &[("Show what revision 7 has changed", "drover stack history --revision 7 shop")],
    },
    Examples {
        commands: &["stack rollback"],
        lines: &[
            ("Return to the last revision that has succeeded", "drover stack rollback shop"),
            ("Show what a return to revision 7 would change", "drover stack rollback --to 7 --dry-run shop"),
        ],
    },
    Examples {
        commands: &["stack deploy"],
        lines: &[
            ("Create or update the stack shop", "drover stack deploy -c compose.yaml shop"),
            (
                "Build its images first, and wait until it runs",
                "drover stack deploy --build --detach=false -c compose.yaml shop",
            ),
        ],
    },
    Examples {
        commands: &["stack plan"],
        lines: &[("Show what a deployment would change", "drover stack plan -c compose.yaml shop")],
    },
    Examples {
        commands: &["stack ps"],
        lines: &[("Show the tasks of all services of shop", "drover stack ps shop")],
    },
    Examples {
        commands: &["stack rm"],
        lines: &[("Remove the stack shop; its volumes are kept", "drover stack rm shop")],
    },
    Examples {
        commands: &["service create"],
        lines: &[
            (
                "Run three replicas behind port 8080 of every node",
                "drover service create --name web --replicas 3 --publish 8080:8080 drover/whoami",
            ),
            (
                "Run one task on each worker",
                "drover service create --name probe --mode global --constraint node.role==worker drover/whoami",
            ),
        ],
    },
    Examples {
        commands: &["service ls"],
        lines: &[("List the services whose names begin with web", "drover service ls --filter name=web")],
    },
    Examples {
        commands: &["service ps"],
        lines: &[
            ("Show the tasks of web with their complete errors", "drover service ps --no-trunc web"),
            (
                "Leave out the tasks that were replaced",
                "drover service ps --filter desired-state=running web",
            ),
        ],
    },
    Examples {
        commands: &["service logs"],
        lines: &[
            (
                "Follow the output of all replicas, from their last 20 lines",
                "drover service logs --follow --tail 20 web",
            ),
            ("Show the last ten minutes", "drover service logs --since 10m --timestamps web"),
        ],
    },
    Examples {
        commands: &["service inspect"],
        lines: &[("Show a summary instead of JSON", "drover service inspect --pretty web")],
    },
    Examples {
        commands: &["service scale"],
        lines: &[
            ("Run ten replicas", "drover service scale web=10"),
            ("Scale two services without waiting for them", "drover service scale --detach web=5 api=2"),
        ],
    },
    Examples {
        commands: &["service update"],
        lines: &[
            (
                "Replace the image, and roll back if the new tasks fail",
                "drover service update --image shop:2 --update-failure-action rollback web",
            ),
            (
                "Set a variable; each new task starts before the old one stops",
                "drover service update --env-add LOG_LEVEL=debug --update-order start-first web",
            ),
            ("Restart all replicas", "drover service update --force web"),
        ],
    },
    Examples {
        commands: &["service run"],
        lines: &[("Run the scheduled job dump now, and wait for its result", "drover service run dump")],
    },
    Examples {
        commands: &["service rebalance"],
        lines: &[("Spread web again after a node has returned", "drover service rebalance web")],
    },
    Examples {
        commands: &["service rollback"],
        lines: &[
            ("Undo the last update of web", "drover service rollback web"),
            ("Restore revision 3", "drover service rollback --to 3 web"),
        ],
    },
    Examples {
        commands: &["service history"],
        lines: &[("Show what revision 3 has changed", "drover service history --revision 3 web")],
    },
    Examples {
        commands: &["service why"],
        lines: &[("Explain why web has fewer replicas than it should", "drover service why web")],
    },
    Examples { commands: &["service rm"], lines: &[("Remove two services", "drover service rm web api")] },
    Examples {
        commands: &["secret create"],
        lines: &[
            ("Store the content of a file", "drover secret create tls-key server.key"),
            ("Store a random password", "openssl rand -hex 16 | drover secret create db-password -"),
        ],
    },
    Examples {
        commands: &["config create"],
        lines: &[(
            "Store a file that services mount with --config nginx-conf",
            "drover config create nginx-conf nginx.conf",
        )],
    },
    Examples {
        commands: &["network create"],
        lines: &[
            ("Create a network for services on all nodes", "drover network create --driver overlay backend"),
            (
                "Let containers of `run` join it as well",
                "drover network create --driver overlay --attachable debug",
            ),
        ],
    },
    Examples {
        commands: &["volume create"],
        lines: &[("Create a volume on this node", "drover volume create data")],
    },
];
