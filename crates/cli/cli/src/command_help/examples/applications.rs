//! Examples for stacks, services and the objects that they use.

use super::Examples;

pub(super) const EXAMPLES: &[Examples] = &[
    Examples {
        commands: &["stack env import"],
        lines: &[("Keep the variables of .env in the cluster", "drover stack env import shop")],
    },
    Examples {
        commands: &["stack env set"],
        lines: &[("Change a variable for the next deployment", "drover stack env set shop LOG_LEVEL=debug")],
    },
    Examples {
        commands: &["stack env ls"],
        lines: &[("List the names of the variables of shop", "drover stack env ls --quiet shop")],
    },
    Examples {
        commands: &["stack env unset"],
        lines: &[("Remove a variable", "drover stack env unset shop LOG_LEVEL")],
    },
    Examples {
        commands: &["stack export"],
        lines: &[("Recover the compose file of shop", "drover stack export shop > compose.yaml")],
    },
    Examples {
        commands: &["stack wait"],
        lines: &[("Wait for the outcome of the latest release of shop", "drover stack wait shop")],
    },
    Examples {
        commands: &["stack cancel"],
        lines: &[("End the running and queued releases of shop", "drover stack cancel shop")],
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
        commands: &["stack deploy"],
        lines: &[
            ("Build and release the stack shop", "drover stack deploy shop"),
            ("Add the settings of a second file", "drover stack deploy -c compose.yaml -c prod.yaml shop"),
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
        commands: &["stack config"],
        lines: &[(
            "Show the result of merging two files",
            "drover stack config -c compose.yaml -c production.yaml",
        )],
    },
    Examples {
        commands: &["stack logs"],
        lines: &[("Search the last day of all services", "drover stack logs --since 24h --grep error shop")],
    },
    Examples {
        commands: &["stack ls"],
        lines: &[("Print each stack as a line of JSON", "drover stack ls --format json")],
    },
    Examples {
        commands: &["stack services"],
        lines: &[("List the services of shop", "drover stack services shop")],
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
                "Replace the image; the former one returns if the new tasks fail",
                "drover service update --image shop:2 web",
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
        lines: &[
            ("Run the scheduled job dump now, and wait for its result", "drover service run dump"),
            ("Open a shell with the settings and volumes of web", "drover service run -it web -- sh"),
        ],
    },
    Examples {
        commands: &["service rebalance"],
        lines: &[("Spread web again after a node has returned", "drover service rebalance web")],
    },
    Examples {
        commands: &["service restart"],
        lines: &[("Restart the replicas of web", "drover service restart web")],
    },
    Examples {
        commands: &["service rollback"],
        lines: &[
            ("Return web to its last good revision", "drover service rollback web"),
            ("Restore revision 3", "drover service rollback --to 3 web"),
        ],
    },
    Examples {
        commands: &["service history"],
        lines: &[("Show what revision 3 has changed", "drover service history --revision 3 web")],
    },
    Examples {
        commands: &["service exposure"],
        lines: &[("Show who can reach web", "drover service exposure web")],
    },
    Examples {
        commands: &["service why"],
        lines: &[("Explain why web has fewer replicas than it should", "drover service why web")],
    },
    Examples { commands: &["service rm"], lines: &[("Remove two services", "drover service rm web api")] },
    Examples {
        commands: &["route ls"],
        lines: &[("Print each route as a line of JSON", "drover route ls --format json")],
    },
    Examples {
        commands: &["route options set"],
        lines: &[
            ("Admit only one network", "drover route options set office allow=192.0.2.0/24"),
            (
                "Apply the set to all requests for a host",
                "drover route options set office hosts=admin.example.com",
            ),
        ],
    },
    Examples {
        commands: &["route options ls"],
        lines: &[("List the names of the sets", "drover route options ls --quiet")],
    },
    Examples {
        commands: &["route options rm"],
        lines: &[("Remove a set", "drover route options rm office")],
    },
    Examples {
        commands: &["route dns add"],
        lines: &[(
            "Let the records of a name follow the nodes",
            "drover route dns add --secret dns shop.example.com",
        )],
    },
    Examples {
        commands: &["route dns ls"],
        lines: &[("Show which addresses have a record", "drover route dns ls")],
    },
    Examples {
        commands: &["route dns rm"],
        lines: &[("Manage the records yourself again", "drover route dns rm shop.example.com")],
    },
    Examples {
        commands: &["route renew"],
        lines: &[("Repeat a failed order at once", "drover route renew shop.example.com")],
    },
    Examples {
        commands: &["route revoke"],
        lines: &[("Replace a key that has leaked", "drover route revoke --key-compromise shop.example.com")],
    },
    Examples {
        commands: &["secret create"],
        lines: &[
            ("Store the content of a file", "drover secret create tls-key server.key"),
            ("Store a random password", "openssl rand -hex 16 | drover secret create db-password -"),
        ],
    },
    Examples {
        commands: &["secret inspect"],
        lines: &[(
            "Show when a secret was created; its value is not shown",
            "drover secret inspect --pretty db-password",
        )],
    },
    Examples {
        commands: &["secret ls"],
        lines: &[(
            "List the secrets of the stack shop",
            "drover secret ls --filter label=com.docker.stack.namespace=shop",
        )],
    },
    Examples {
        commands: &["secret rm"],
        lines: &[("Remove a secret that no service uses", "drover secret rm db-password")],
    },
    Examples {
        commands: &["config create"],
        lines: &[(
            "Store a file that services mount with --config nginx-conf",
            "drover config create nginx-conf nginx.conf",
        )],
    },
    Examples {
        commands: &["config inspect"],
        lines: &[("Show a config with its content", "drover config inspect --pretty nginx-conf")],
    },
    Examples {
        commands: &["config ls"],
        lines: &[("List the configs whose names begin with nginx", "drover config ls --filter name=nginx")],
    },
    Examples {
        commands: &["config rm"],
        lines: &[("Remove a config that no service uses", "drover config rm nginx-conf")],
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
        commands: &["network connect"],
        lines: &[(
            "Add the container hello to the network debug, with a second name",
            "drover network connect --alias api debug hello",
        )],
    },
    Examples {
        commands: &["network disconnect"],
        lines: &[(
            "Remove the container hello from the network debug",
            "drover network disconnect debug hello",
        )],
    },
    Examples {
        commands: &["network doctor"],
        lines: &[("Check the networks of all nodes", "drover network doctor")],
    },
    Examples {
        commands: &["network inspect"],
        lines: &[("Show the subnets and containers of a network", "drover network inspect backend")],
    },
    Examples {
        commands: &["network ls"],
        lines: &[("List the networks that span all nodes", "drover network ls --filter driver=overlay")],
    },
    Examples {
        commands: &["network prune"],
        lines: &[(
            "Remove unused networks that are older than a day",
            "drover network prune --filter until=24h",
        )],
    },
    Examples {
        commands: &["network rm"],
        lines: &[("Remove a network that nothing uses", "drover network rm backend")],
    },
    Examples {
        commands: &["volume create"],
        lines: &[("Create a volume on this node", "drover volume create data")],
    },
    Examples {
        commands: &["volume bind"],
        lines: &[("Let the replicas use the copy on w2", "drover volume bind data w2")],
    },
    Examples {
        commands: &["volume export"],
        lines: &[("Save the files of a volume", "drover volume export --output data.tar data")],
    },
    Examples {
        commands: &["volume import"],
        lines: &[("Restore them on the node w2", "drover volume import --node w2 --input data.tar data")],
    },
    Examples {
        commands: &["volume inspect"],
        lines: &[(
            "Show the copies on all nodes, and the replicas that use them",
            "drover volume inspect --all-nodes data",
        )],
    },
    Examples {
        commands: &["volume ls"],
        lines: &[("List the volumes of all nodes", "drover volume ls --all-nodes")],
    },
    Examples {
        commands: &["volume move"],
        lines: &[("Move a volume and its replicas to w2", "drover volume move data w2")],
    },
    Examples {
        commands: &["volume restore"],
        lines: &[(
            "Continue on w2 with the data of two hours ago",
            "drover volume restore data --at 2h --node w2",
        )],
    },
    Examples {
        commands: &["volume revert"],
        lines: &[(
            "Undo a restore, as it has printed",
            "drover volume revert --node w1 data.copy-4k2j9x0d7f3a",
        )],
    },
    Examples {
        commands: &["volume prune"],
        lines: &[("Remove the unused anonymous volumes of this node", "drover volume prune")],
    },
    Examples {
        commands: &["volume rm"],
        lines: &[("Remove a volume with its files", "drover volume rm data")],
    },
];
