//! Examples for the cluster, its monitoring and its hosts.

use super::Examples;

pub(super) const EXAMPLES: &[Examples] = &[
    Examples {
        commands: &["backup target set"],
        lines: &[
            (
                "Save everything daily to a bucket",
                "drover backup target set s3://bucket/prod --credentials-file s3.env --passphrase-file passphrase",
            ),
            (
                "Save hourly to a directory that all nodes have mounted",
                "drover backup target set /mnt/backups --schedule @hourly --keep 48h --passphrase-file passphrase",
            ),
        ],
    },
    Examples {
        commands: &["backup target show"],
        lines: &[("Show where backups go", "drover backup target show")],
    },
    Examples {
        commands: &["backup target rm"],
        lines: &[("Stop making backups", "drover backup target rm")],
    },
    Examples {
        commands: &["backup ls"],
        lines: &[
            ("Show what is saved, and what is not", "drover backup ls"),
            ("List all backups of a stack", "drover backup ls --all shop"),
        ],
    },
    Examples {
        commands: &["backup run"],
        lines: &[("Save a stack before a migration", "drover backup run shop")],
    },
    Examples {
        commands: &["backup rm"],
        lines: &[("Delete the backups of a removed volume", "drover backup rm shop_data")],
    },
    Examples { commands: &["backup verify"], lines: &[("Check all backups", "drover backup verify")] },
    Examples {
        commands: &["backup resume"],
        lines: &[("Let a restored cluster replace the original", "drover backup resume")],
    },
    Examples {
        commands: &["swarm import plan"],
        lines: &[("Show what an import from Docker Swarm would do", "drover swarm import plan")],
    },
    Examples {
        commands: &["swarm import prepare"],
        lines: &[("Copy everything that does not disturb the swarm", "drover swarm import prepare")],
    },
    Examples {
        commands: &["swarm import switch"],
        lines: &[
            ("Move a stack with its volumes", "drover swarm import switch shop"),
            ("Move a stack without volumes, without an outage", "drover swarm import switch --overlap site"),
        ],
    },
    Examples {
        commands: &["swarm import revert"],
        lines: &[("Run a stack in Swarm again, with its current data", "drover swarm import revert shop")],
    },
    Examples {
        commands: &["swarm import finish"],
        lines: &[("Check that the hosts can leave the swarm", "drover swarm import finish")],
    },
    Examples {
        commands: &["cluster create"],
        lines: &[
            ("Create a cluster of three managers", "drover cluster create prod ubuntu@a ubuntu@b ubuntu@c"),
            ("Check a host, and show the plan", "drover cluster create --dry-run staging root@192.0.2.10"),
            (
                "Restore a lost cluster on a new host",
                "drover cluster create prod --restore s3://bucket/prod --credentials-file s3.env ubuntu@a",
            ),
        ],
    },
    Examples {
        commands: &["backup restore"],
        lines: &[
            ("Restore the volumes of lost nodes", "drover backup restore --all"),
            ("Return a stack to its data of two hours ago", "drover backup restore shop --at 2h"),
        ],
    },
    Examples {
        commands: &["backup cat"],
        lines: &[("Get a file of yesterday", "drover backup cat shop_uploads logo.png --at 1d -o logo.png")],
    },
    Examples {
        commands: &["backup target passphrase"],
        lines: &[(
            "Change the passphrase",
            "drover backup target passphrase --passphrase-file new-passphrase",
        )],
    },
    Examples { commands: &["node add"], lines: &[("Add a worker", "drover node add ubuntu@d")] },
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
        commands: &["swarm backup"],
        lines: &[(
            "Write a backup without asking for its passphrase",
            "drover swarm backup --passphrase-file passphrase.txt cluster.backup",
        )],
    },
    Examples {
        commands: &["swarm ca"],
        lines: &[("Replace the root CA, and the certificates of all nodes", "drover swarm ca --rotate")],
    },
    Examples {
        commands: &["swarm inspect"],
        lines: &[("Print the id of the cluster", "drover swarm inspect --format '{{.ID}}'")],
    },
    Examples {
        commands: &["swarm settings"],
        lines: &[("List all settings, with credentials masked", "drover swarm settings")],
    },
    Examples {
        commands: &["swarm leave"],
        lines: &[("Take this worker out of its cluster", "drover swarm leave")],
    },
    Examples {
        commands: &["swarm unlock"],
        lines: &[("Enter the unlock key after a restart of this manager", "drover swarm unlock")],
    },
    Examples {
        commands: &["swarm unlock-key"],
        lines: &[("Replace the unlock key", "drover swarm unlock-key --rotate")],
    },
    Examples {
        commands: &["swarm update"],
        lines: &[(
            "Keep ten tasks per replica in the history",
            "drover swarm update --task-history-limit 10",
        )],
    },
    Examples {
        commands: &["swarm verify-backup"],
        lines: &[(
            "Check that a backup can be decrypted",
            "drover swarm verify-backup --passphrase-file passphrase.txt cluster.backup",
        )],
    },
    Examples {
        commands: &["context create"],
        lines: &[("Reach a cluster over SSH", "drover context create prod ssh://ubuntu@m1")],
    },
    Examples {
        commands: &["context inspect"],
        lines: &[("Show the id and the managers of a cluster", "drover context inspect prod")],
    },
    Examples {
        commands: &["context ls"],
        lines: &[("List the contexts, including those of docker", "drover context ls")],
    },
    Examples { commands: &["context rm"], lines: &[("Forget a cluster", "drover context rm staging")] },
    Examples {
        commands: &["context show"],
        lines: &[("Show which context commands use", "drover context show")],
    },
    Examples {
        commands: &["context update"],
        lines: &[("Use a renewed bundle", "drover context update prod --credentials ann.txt")],
    },
    Examples {
        commands: &["context use"],
        lines: &[("Send further commands to a cluster", "drover context use prod")],
    },
    Examples {
        commands: &["node ls"],
        lines: &[("List the managers", "drover node ls --filter role=manager")],
    },
    Examples {
        commands: &["node drain"],
        lines: &[
            ("Show what a reboot of w1 would make unavailable", "drover node drain --dry-run w1"),
            ("Wait for at most an hour until w1 can be rebooted", "drover node drain --timeout 1h w1"),
        ],
    },
    Examples {
        commands: &["node retire"],
        lines: &[
            ("Show how the volumes and tasks of m2 would move", "drover node retire --dry-run m2"),
            (
                "Retire a worker, and close the ports in its firewall too",
                "drover node retire --ssh ubuntu@d d",
            ),
        ],
    },
    Examples {
        commands: &["node update"],
        lines: &[
            ("Move the tasks off the node w1, without waiting", "drover node update --availability drain w1"),
            (
                "Label w1 for the constraint node.labels.disk==ssd",
                "drover node update --label-add disk=ssd w1",
            ),
        ],
    },
    Examples {
        commands: &["node demote"],
        lines: &[("Make the manager m3 a worker", "drover node demote m3")],
    },
    Examples {
        commands: &["node inspect"],
        lines: &[("Show a summary of this node", "drover node inspect --pretty self")],
    },
    Examples {
        commands: &["node promote"],
        lines: &[("Make two workers managers", "drover node promote w1 w2")],
    },
    Examples {
        commands: &["node ps"],
        lines: &[(
            "List the tasks that should run on w1",
            "drover node ps --filter desired-state=running w1",
        )],
    },
    Examples {
        commands: &["node rm"],
        lines: &[("Remove a node that has left the cluster", "drover node rm w1")],
    },
    Examples {
        commands: &["user create"],
        lines: &[(
            "Create a user who may deploy the stack shop",
            "drover user create --role deploy --stack shop ci",
        )],
    },
    Examples {
        commands: &["user ls"],
        lines: &[("Print the names of the administrators", "drover user ls --quiet --filter role=admin")],
    },
    Examples {
        commands: &["user renew"],
        lines: &[("Print new credentials for a CI variable", "drover user renew --bundle ci")],
    },
    Examples {
        commands: &["user update"],
        lines: &[(
            "Let the services of ci use a secret",
            "drover user update --grant-add secret=db-password ci",
        )],
    },
    Examples { commands: &["user rm"], lines: &[("Revoke the access of ci", "drover user rm ci")] },
    Examples {
        commands: &["registry login"],
        lines: &[
            (
                "Let the stack shop pull from ghcr.io",
                "drover registry login --username ci --stack shop ghcr.io",
            ),
            ("Renew the password", "drover registry login --username ci --password-stdin ghcr.io"),
        ],
    },
    Examples {
        commands: &["registry logout"],
        lines: &[("Remove the login of the stack shop", "drover registry logout --stack shop ghcr.io")],
    },
    Examples {
        commands: &["registry ls"],
        lines: &[("Show which stacks have a login", "drover registry ls")],
    },
    Examples {
        commands: &["upgrade"],
        lines: &[(
            "Check the cluster and the new binary, and replace nothing",
            "drover upgrade --dry-run ./drover-new",
        )],
    },
    Examples {
        commands: &["lab up"],
        lines: &[(
            "Start a cluster of three hosts that can pull public images",
            "drover lab up --managers 1 --workers 2 --egress",
        )],
    },
    Examples {
        commands: &["lab down"],
        lines: &[("Stop the hosts, and remove their data", "drover lab down")],
    },
    Examples {
        commands: &["lab ps"],
        lines: &[("Print the addresses of the hosts", "drover lab ps --format '{{.Address}}'")],
    },
    Examples {
        commands: &["lab exec"],
        lines: &[("List the nodes on the first manager", "drover lab exec m1 -- drover node ls")],
    },
    Examples { commands: &["lab kill"], lines: &[("Simulate a power failure of w1", "drover lab kill w1")] },
    Examples { commands: &["lab start"], lines: &[("Start w1 again", "drover lab start w1")] },
    Examples { commands: &["lab pause"], lines: &[("Freeze w1", "drover lab pause w1")] },
    Examples { commands: &["lab resume"], lines: &[("Let w1 continue", "drover lab resume w1")] },
    Examples {
        commands: &["lab partition"],
        lines: &[("Cut m1 and w1 off from the other hosts", "drover lab partition m1 w1")],
    },
    Examples {
        commands: &["lab delay"],
        lines: &[
            ("Put all hosts far apart", "drover lab delay 300ms --jitter 50ms --loss 1"),
            ("Move m3 and w2 to another site", "drover lab delay 80ms m3 w2"),
        ],
    },
    Examples { commands: &["lab heal"], lines: &[("End all partitions and delays", "drover lab heal")] },
    Examples {
        commands: &["swarm test-webhook"],
        lines: &[("Check that notifications arrive", "drover swarm test-webhook")],
    },
    Examples {
        commands: &["why"],
        lines: &[
            ("List all problems", "drover why"),
            ("Read those of web in a script", "drover why --format json web"),
            ("Silence a problem for a week", "drover why silence backup-failing/cluster --for 7d"),
        ],
    },
    Examples {
        commands: &["ui"],
        lines: &[("Serve the web interface on port 8000 of this computer", "drover ui --port 8000")],
    },
    Examples {
        commands: &["events", "system events"],
        lines: &[(
            "Follow the changes of services, from ten minutes ago",
            "drover events --since 10m --filter type=service",
        )],
    },
    Examples {
        commands: &["audit"],
        lines: &[("Show who has changed what in the last hour", "drover audit --since 1h")],
    },
    Examples {
        commands: &["inspect"],
        lines: &[(
            "Show the service web, even if a container has that name",
            "drover inspect --type service web",
        )],
    },
    Examples {
        commands: &["port-forward"],
        lines: &[(
            "Reach port 5432 of the service db at localhost:15432",
            "drover port-forward db 15432:5432",
        )],
    },
    Examples {
        commands: &["daemon"],
        lines: &[("Check the configuration before a restart", "drover daemon --validate")],
    },
    Examples {
        commands: &["system df"],
        lines: &[("Show the disk usage of each image, container and volume", "drover system df --verbose")],
    },
    Examples {
        commands: &["system prune"],
        lines: &[("Remove what is unused and older than a day", "drover system prune --filter until=24h")],
    },
    Examples {
        commands: &["info", "system info"],
        lines: &[(
            "Print whether this host is in a cluster",
            "drover info --format '{{.Swarm.LocalNodeState}}'",
        )],
    },
    Examples {
        commands: &["version"],
        lines: &[("Print the version of the daemon", "drover version --format '{{.Server.Version}}'")],
    },
    Examples {
        commands: &["teardown"],
        lines: &[("Stop the containers that a stopped daemon has left running", "drover teardown")],
    },
    Examples {
        commands: &["completion"],
        lines: &[("Print the script that `source` loads into bash", "drover completion bash")],
    },
    Examples { commands: &["whoami"], lines: &[("Answer HTTP requests on port 8080", "drover whoami")] },
];
