//! Examples for the most used commands.

use clap::Command;

/// The examples of a command.
pub struct Examples {
    /// The forms of the command, such as `ps` and `container ls`. The examples use the first.
    pub commands: &'static [&'static str],
    /// The purpose and the command line of each example.
    pub lines: &'static [(&'static str, &'static str)],
}

/// Returns the examples of a command as lines of a shell script.
pub(crate) fn script(path: &str, indent: &str) -> Option<String> {
    let examples = EXAMPLES.iter().find(|examples| examples.commands.contains(&path))?;
    let texts = examples.lines.iter().map(|(purpose, line)| format!("{indent}# {purpose}\n{indent}{line}"));
    Some(texts.collect::<Vec<_>>().join("\n\n"))
}

/// Adds their examples to the subcommands of `parent`, whose paths begin with `prefix`.
pub(crate) fn add_below(parent: Command, prefix: &str) -> Command {
    let header = *parent.get_styles().get_header();
    parent.mut_subcommands(|command| {
        let path = format!("{prefix}{}", command.get_name());
        match script(&path, "  ") {
            Some(script) => command.after_help(format!("{header}Examples:{header:#}\n{script}")),
            None => add_below(command, &format!("{path} ")),
        }
    })
}

/// All examples.
pub const EXAMPLES: &[Examples] = &[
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
        commands: &["why"],
        lines: &[
            ("List all problems", "drover why"),
            ("Read those of web in a script", "drover why --format json web"),
        ],
    },
    Examples {
        commands: &["service why"],
        lines: &[("Explain why web has fewer replicas than it should", "drover service why web")],
    },
    Examples { commands: &["service rm"], lines: &[("Remove two services", "drover service rm web api")] },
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
    Examples {
        commands: &["run", "container run"],
        lines: &[
            (
                "Run a server in the background, on port 8081 of this host",
                "drover run --detach --name hello --publish 8081:8080 drover/whoami",
            ),
            (
                "Open a shell with a volume, and remove the container afterwards",
                "drover run --rm -it --volume data:/data busybox sh",
            ),
        ],
    },
    Examples {
        commands: &["ps", "container ls"],
        lines: &[("Include stopped containers", "drover ps --all")],
    },
    Examples {
        commands: &["logs", "container logs"],
        lines: &[(
            "Follow the output of a container, from its last 20 lines",
            "drover logs --follow --tail 20 hello",
        )],
    },
    Examples {
        commands: &["exec", "container exec"],
        lines: &[("Open a shell in the container db", "drover exec -it db sh")],
    },
    Examples {
        commands: &["stop", "container stop"],
        lines: &[("Kill the container if it has not exited after 30 seconds", "drover stop -t 30 hello")],
    },
    Examples {
        commands: &["rm", "container rm"],
        lines: &[("Remove a container even if it runs", "drover rm --force hello")],
    },
    Examples {
        commands: &["build", "image build", "builder build"],
        lines: &[
            ("Build the Dockerfile of the working directory", "drover build --tag shop:2 ."),
            (
                "Provide a file to RUN --mount=type=secret,id=token",
                "drover build --secret id=token,src=token.txt --tag shop:2 .",
            ),
        ],
    },
    Examples {
        commands: &["images", "image ls"],
        lines: &[("List the tags of one repository", "drover images shop")],
    },
    Examples {
        commands: &["pull", "image pull"],
        lines: &[("Download an image from Docker Hub", "drover pull postgres:17")],
    },
    Examples {
        commands: &["push", "image push"],
        lines: &[("Upload an image to the registry in its name", "drover push registry.example.com/shop:2")],
    },
    Examples {
        commands: &["lab up"],
        lines: &[(
            "Start a cluster of three hosts that can pull public images",
            "drover lab up --managers 1 --workers 2 --egress",
        )],
    },
];
