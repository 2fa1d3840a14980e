//! Standbys of real databases. The primary is on `w1`, and its standby on `w2`.

mod faults;

use std::collections::BTreeSet;

use serde_json::Value;

use crate::support::{
    Client, CommandOutput, Lab, S3Target, Service, eventually, eventually_prints, eventually_within,
};

/// The first round includes the image, and the primary's node spaces out the rounds that pause its writers.
const ROUND_SECONDS_MAX: u64 = 400;
/// Takes an interpreter and a script of `backup_databases`. It runs the load on `w1`, and checks the sums elsewhere.
const LOAD_OR_CHECK: &str = r#"
    if [ "$NODE" = w1 ]; then export MODE=load; exec "$0" -c "$1"; fi
    MODE=check "$0" -c "$1" >/tmp/output
    mv /tmp/output /tmp/result
    exec sleep 86400"#;

struct Database {
    image: &'static str,
    /// The mount point of its volume.
    directory: &'static str,
    interpreter: &'static str,
    script: &'static str,
    /// The command that prints the result of its last argument, a query.
    client: &'static [&'static str],
    /// The table with a row per transaction.
    history: &'static str,
    /// The field of a standby's status that has the instant of its data.
    position: &'static str,
}

const POSTGRES: Database = Database {
    image: "postgres",
    directory: "/var/lib/postgresql/data",
    interpreter: "sh",
    script: include_str!("backup_databases/postgres.sh"),
    client: &["psql", "--username=postgres", "--no-align", "--tuples-only", "--command"],
    history: "pgbench_history",
    position: "Log",
};

const MARIADB: Database = Database {
    image: "mariadb",
    directory: "/var/lib/mysql",
    interpreter: "sh",
    script: include_str!("backup_databases/mariadb.sh"),
    client: &[
        "mariadb",
        "--user=root",
        "--password=test",
        "--batch",
        "--skip-column-names",
        "bank",
        "--execute",
    ],
    history: "history",
    position: "Files",
};

const SQLITE: Database = Database {
    image: "python",
    directory: "/data",
    interpreter: "python3",
    script: include_str!("backup_databases/sqlite.py"),
    client: &[
        "python3",
        "-c",
        "import sqlite3, sys; print(*sqlite3.connect('/data/bank.db').execute(sys.argv[1]).fetchone())",
    ],
    history: "history",
    position: "Files",
};

#[test]
fn postgres_survives_killed_daemons_and_the_loss_of_its_server() {
    let lab = &start_lab("standby-postgres", 1);
    POSTGRES.start_bank(lab, "");
    POSTGRES.wait_until_current(lab);
    let primary = running_task(lab, "w1");
    for host in ["w2", "w1"] {
        restart_daemon(lab, host);
        POSTGRES.wait_until_current(lab);
        assert_eq!(running_task(lab, "w1"), primary, "after a kill on {host}");
    }
    let count = POSTGRES.replicated_transactions(lab);
    let starts = container_starts(lab).unwrap();

    cut_power(lab);
    Client { lab, host: "m1", program: "drover" }.wait_for_output("why", "drover volume restore data");
    take_over(lab);

    assert_right_sums(lab, count);
    let successor = running_task(lab, "w2");
    lab.run_lab("start", &["w1"]).success();
    eventually_prints(&["data.copy-"], || lab.drover("w1", "volume ls --quiet"));
    let (later_starts, _) = eventually("the containers are listed", || container_starts(lab));
    assert!(later_starts.is_subset(&starts), "{starts:?}, then {later_starts:?}");
    assert_eq!(lab.drover("w1", "ps --quiet --filter name=db.1").success(), "");
    assert_eq!(running_task(lab, "w2"), successor);
}

#[test]
fn retirement_of_a_dead_node_takes_over_sqlite_with_its_uploads() {
    let lab = &start_lab("standby-sqlite", 1);
    SQLITE.start_bank(lab, "--mount source=uploads,target=/uploads");
    let upload = "for name in $(seq 20); do head -c 100000 /dev/urandom >/uploads/$name; done";
    exec(lab, &["sh", "-c", upload]).unwrap();
    let checksums = || exec(lab, &["sh", "-c", "cksum /uploads/*"]).unwrap();
    let uploads = checksums();
    let count = SQLITE.replicated_transactions(lab);

    cut_power(lab);
    lab.drover("m1", "node retire --yes w1")
        .prints(&["w1: switch to the standby on node w2", "Node w1 is retired."]);

    assert_right_sums(lab, count);
    assert_eq!(checksums(), uploads);
}

#[test]
fn drain_moves_postgres_with_all_rows() {
    let lab = &start_lab("standby-drain", 1);
    POSTGRES.start(lab, "", &[]);
    let fill = |table: &str| format!("CREATE {table} AS SELECT generate_series(1, 1000) id");
    eventually("the server answers", || POSTGRES.query(lab, "SELECT 1"));
    POSTGRES.query(lab, &fill("UNLOGGED TABLE sessions")).unwrap();
    POSTGRES.wait_until_current(lab);
    POSTGRES.query(lab, "SELECT pg_switch_wal()").unwrap();
    POSTGRES.query(lab, "CREATE TABLE in_next_segment ()").unwrap();
    POSTGRES.wait_until_current(lab);
    eventually_prints(&[r#""UnappliedBytes":0"#], || list_standbys(lab));
    POSTGRES.query(lab, &fill("TABLE orders")).unwrap();

    lab.drover("m1", "node drain w1").prints(&["move volume data to w2, which has its standby"]);

    running_task(lab, "w2");
    let counts = "SELECT (SELECT count(*) FROM sessions), (SELECT count(*) FROM orders)";
    assert_eq!(eventually("the server answers", || POSTGRES.query(lab, counts)).0, "1000|1000");
    eventually_prints(&["none: no other node of this architecture"], || {
        lab.drover("m1", "volume ls --all-nodes")
    });
}

#[test]
fn mariadb_survives_the_loss_of_its_server() {
    let lab = &start_lab("standby-mariadb", 1);
    MARIADB.start_bank(lab, "");
    let count = MARIADB.replicated_transactions(lab);

    cut_power(lab);
    take_over(lab);

    assert_right_sums(lab, count);
}

#[test]
fn other_user_and_data_directory_need_no_setting() {
    let lab = &start_lab("standby-layout", 1);
    let client =
        &["psql", "--username=shop", "--dbname=postgres", "--no-align", "--tuples-only", "--command"];
    let database = Database { client, ..POSTGRES };
    database.start(lab, "--env POSTGRES_USER=shop --env PGDATA=/var/lib/postgresql/data/18/docker", &[]);
    database.wait_until_current(lab);
    database.query(lab, "CREATE TABLE orders AS SELECT generate_series(1, 1000) id").unwrap();
    database.wait_until_current(lab);

    cut_power(lab);
    take_over(lab);

    running_task(lab, "w2");
    assert_eq!(
        eventually("the server answers", || database.query(lab, "SELECT count(*) FROM orders")).0,
        "1000"
    );
}

#[test]
fn automatic_takeover_follows_the_fencing_of_a_lost_server() {
    let lab = &start_lab("standby-automatic", 3);
    POSTGRES.start_bank(lab, "--fencing-timeout 30s");
    lab.drover("m1", "swarm update --standby-takeover-after 30s --standby-takeover-max-age 10m").success();
    let count = POSTGRES.replicated_transactions(lab);

    cut_power(lab);

    assert_right_sums(lab, count);
}

#[test]
fn takeover_is_refused_while_the_former_host_answers() {
    let lab = &start_lab("standby-refusal", 1);
    POSTGRES.start_bank(lab, "");
    let count = POSTGRES.replicated_transactions(lab);

    lab.run_lab("kill", &["--daemon", "w1"]).success();
    wait_until_down(lab);

    lab.drover("m1", "volume restore data").fails_with(&["w1", "power"]);
    assert_eq!(lab.drover("w2", "volume ls --quiet").success(), "");
    cut_power(lab);
    take_over(lab);
    assert_right_sums(lab, count);
}

#[test]
fn standby_starts_anew_after_a_restore_of_its_primary() {
    let lab = &start_lab("standby-restore", 1);
    POSTGRES.start_bank(lab, "");
    let target = S3Target::start(lab, "m1");
    lab.drover("m1", &format!("backup target set {}", target.arguments())).success();
    eventually_within(ROUND_SECONDS_MAX, "a backup succeeds", || {
        lab.drover("m1", "backup run").into_result()
    });
    let backup = lab.backup_ids("data").pop().unwrap();
    POSTGRES.query(lab, "CREATE TABLE mistake ()").unwrap();
    let former = POSTGRES.wait_until_current(lab);

    lab.drover("m1", &format!("volume restore data --at {backup}")).prints(&["restored data on node w1"]);

    let count = POSTGRES.replicated_transactions(lab);
    assert_ne!(POSTGRES.wait_until_current(lab), former);
    cut_power(lab);
    take_over(lab);
    assert_right_sums(lab, count);
    assert_eq!(POSTGRES.query(lab, "SELECT to_regclass('mistake') IS NULL").unwrap(), "t");
}

/// Starts a lab in which hosts may fail, the restart of a daemon takes no node down, and only `w1` accepts tasks.
fn start_lab(name: &str, managers: u8) -> Lab {
    let lab = Lab::start_for_faults(name, managers, 2);
    lab.slow_down_failure_detection();
    for host in lab.hosts_except(&["w1"]) {
        lab.drover("m1", &format!("node update --availability pause {host}")).success();
    }
    lab
}

impl Database {
    /// Creates the service on `w1`, and turns standbys on while the database initializes its directory.
    fn start(&self, lab: &Lab, flags: &str, command: &[&str]) {
        let Self { image, directory, .. } = *self;
        Client { lab, host: "w1", program: "drover" }.load(image);
        let create = format!(
            "drover service create --detach --name db --no-resolve-image --env POSTGRES_PASSWORD=test \
             --mount source=data,target={directory} {flags} {image}"
        );
        lab.run("m1", &Vec::from_iter(create.split_whitespace().chain(command.iter().copied()))).success();
        Service::named(lab, "m1", "db")
            .wait_until("a task is on w1", |tasks| tasks.iter().any(|task| task.node == "w1"));
        lab.drover("m1", "node update --availability active w2").success();
        lab.drover("m1", "swarm update --standbys").success();
    }

    /// Starts the database with its load of transfers.
    fn start_bank(&self, lab: &Lab, flags: &str) {
        let flags = format!("--stop-signal KILL --env NODE={{{{.Node.Hostname}}}} {flags}");
        self.start(lab, &flags, &["sh", "-c", LOAD_OR_CHECK, self.interpreter, self.script]);
        let ready = format!("{}/ready", self.directory);
        eventually("the tables exist", || exec(lab, &["ls", &ready]));
    }

    fn query(&self, lab: &Lab, query: &str) -> Result<String, String> {
        exec(lab, &[self.client, &[query]].concat())
    }

    /// Returns the number of committed transactions, once the standby has them.
    fn replicated_transactions(&self, lab: &Lab) -> u64 {
        let (count, _) = eventually("transactions are committed", || {
            let text = self.query(lab, &format!("SELECT count(*) FROM {}", self.history))?;
            text.parse::<u64>().ok().filter(|count| *count > 10).ok_or(text)
        });
        self.wait_until_current(lab);
        count
    }

    /// Waits until there is one standby, which works and has data from after this call. Returns its id.
    fn wait_until_current(&self, lab: &Lab) -> String {
        // Times in this format are ordered like their texts.
        let now = lab.sh("w2", "date --utc +%Y-%m-%dT%H:%M:%S").success();
        let poll = || {
            let text = list_standbys(lab).into_result()?;
            let standbys: Vec<Value> = serde_json::from_str(&text).unwrap();
            let [standby] = standbys.as_slice() else { return Err(text) };
            let instant = standby[self.position]["Instant"].as_str().unwrap_or_default();
            if instant.get(..now.len()).is_none_or(|seconds| seconds <= now.as_str()) {
                return Err(format!("at {now}: {text}"));
            }
            let volumes = lab.drover("m1", "volume ls --all-nodes").into_result()?;
            let has_state = ["copying", "failing", "diverged"].iter().any(|state| volumes.contains(state));
            if has_state || !volumes.contains("w2 (") {
                return Err(volumes);
            }
            Ok(standby["Id"].as_str().unwrap().to_owned())
        };
        eventually_within(ROUND_SECONDS_MAX, "the standby is current", poll).0
    }
}

fn list_standbys(lab: &Lab) -> CommandOutput {
    let socket = lab.socket("w2");
    lab.sh("w2", &format!("curl -sSf --unix-socket {} http://localhost/drover/standbys", socket.display()))
}

fn exec(lab: &Lab, command: &[&str]) -> Result<String, String> {
    lab.run("m1", &[&["drover", "exec", "db.1"], command].concat()).into_result()
}

/// Waits until the database has a running task on a host, and returns its id.
fn running_task(lab: &Lab, host: &str) -> String {
    let service = Service::named(lab, "m1", "db");
    let (id, _) = eventually(&format!("the database runs on {host}"), || {
        let tasks = service.tasks()?;
        let task = tasks.iter().find(|task| task.is_running() && task.node == host);
        task.map(|task| task.id.clone()).ok_or_else(|| format!("{tasks:#?}"))
    });
    id
}

/// Returns the id and the last start of each container of the database on `w1`.
fn container_starts(lab: &Lab) -> Result<BTreeSet<String>, String> {
    let line = "ids=$(drover ps --all --quiet --filter name=db.1) && \
                echo $ids | xargs -r drover inspect --format '{{.Id}} {{.State.StartedAt}}'";
    let listing = lab.sh("w1", line).into_result()?;
    // After a reboot, the container of a task has no time of its start.
    Ok(listing.lines().filter(|line| !line.contains(" 0001-")).map(str::to_owned).collect())
}

fn restart_daemon(lab: &Lab, host: &str) {
    lab.run_lab("kill", &["--daemon", host]).success();
    lab.run_lab("start", &[host]).success();
}

fn cut_power(lab: &Lab) {
    lab.run_lab("kill", &["w1"]).success();
    wait_until_down(lab);
}

fn wait_until_down(lab: &Lab) {
    eventually_prints(&["down"], || lab.drover("m1", "node inspect --format {{.Status.State}} w1"));
}

fn take_over(lab: &Lab) {
    lab.drover("m1", "volume restore data").prints(&["restored data from the standby on node w2"]);
}

/// Asserts that the database opens on `w2`, with the right sums and at least `count` transactions.
fn assert_right_sums(lab: &Lab, count: u64) {
    running_task(lab, "w2");
    let (text, _) = eventually("the sums are checked", || exec(lab, &["cat", "/tmp/result"]));
    assert!(text.parse::<u64>().is_ok_and(|found| found >= count), "{count} were committed; found {text:?}");
}
