//! A cluster of the previous release is upgraded under load, and goes back.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::PreviousRelease;
use super::shop::{Shop, run_with_compose_file};
use crate::operate::upgrade::{binary, hosts_running, replace_by_hand, start_lab, upgrade, wait_until_ready};
use crate::support::{Client, Lab, Service, drover, eventually};

const HOSTS: [&str; 4] = ["m1", "m2", "m3", "w1"];

#[test]
fn releases_work_together_while_they_are_replaced_by_hand() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-by-hand", 3, 1, &release.binary);
    let previous_client = Client { lab: &lab, host: "m1", program: release.binary.to_str().unwrap() };
    previous_client.run("network create --driver overlay back").success();
    let mut shop = Shop::start(previous_client);
    lab.drover("m1", "swarm update --hold-format").success();

    for file in [&drover(), &release.binary] {
        for host in ["w1", "m3", "m2", "m1"] {
            let manager = if host == "w1" { "m1" } else { host };
            replace_by_hand(&lab, host, file);
            wait_until_ready(&lab, manager);

            // Each combination of releases can start and stop a task on every node, and change the stack.
            let probe = Service::create(&lab, manager, "probe", "--mode global --network back drover/whoami");
            probe.wait_until_running(HOSTS.len());
            probe.remove();
            shop.change(Client {
                lab: &lab,
                host: manager,
                program: binary(&lab, manager).to_str().unwrap(),
            });
        }
        assert_eq!(hosts_running(&lab, file), HOSTS);
    }

    shop.assert_undisturbed();
}

#[test]
fn upgrade_can_go_back_until_the_active_format_rises() {
    let release = PreviousRelease::from_environment();
    let lab = start_lab("previous-upgrade", 3, 1, &release.binary);
    let previous_client = Client { lab: &lab, host: "m2", program: release.binary.to_str().unwrap() };
    let current_client = Client { program: "drover", ..previous_client };
    let (previous, current) = (format_version(previous_client), format_version(current_client));
    let mut shop = Shop::start(previous_client);
    let listings = list_objects(previous_client);

    upgrade(&lab, "m2", &drover(), "--hold-format").success();

    assert_eq!(hosts_running(&lab, &drover()), HOSTS);
    eventually("the previous client lists the same objects", || {
        let now = list_objects(previous_client);
        let first_difference = now.iter().zip(&listings).find(|(now, before)| now != before);
        if now == listings { Ok(()) } else { Err(format!("{first_difference:?} in {now:#?}")) }
    });
    use_commands_that_docker_lacks(previous_client);
    shop.change(previous_client);
    shop.change(current_client);
    wait_for_format(&lab, &json!({"Active": previous, "Supported": current, "Held": true, "WaitingFor": []}));

    upgrade(&lab, "m2", &release.binary, "").success();

    assert_eq!(hosts_running(&lab, &release.binary), HOSTS);
    shop.change(previous_client);

    // Without the hold, the format waits for the last node.
    current_client.run("swarm update --hold-format=false").success();
    upgrade(&lab, "m2", &drover(), "--exclude w1").success();
    shop.change(current_client);
    let waiting = [format!("w1 (format version {previous})")];
    let waiting = Vec::from_iter(waiting.iter().filter(|_| previous < current));
    wait_for_format(
        &lab,
        &json!({"Active": previous, "Supported": current, "Held": false, "WaitingFor": waiting}),
    );

    upgrade(&lab, "m2", &drover(), "").success();

    wait_for_format(&lab, &json!({"Active": current, "Supported": current, "Held": false, "WaitingFor": []}));
    shop.change(previous_client);
    shop.assert_undisturbed();
    // The first commits after a release still have its format.
    if previous < current {
        previous_release_is_refused(previous_client, previous, current);
        backup_from_before_the_rise_is_restored(previous_client);
    }
}

#[test]
fn cluster_below_the_previous_format_is_migrated_only_when_no_older_daemon_runs() {
    let release = PreviousRelease::from_environment();
    let file = release.binary.to_str().unwrap();
    let lab = Lab::start_with("previous-migration", 1, 1, &["--no-init", "--binary", file]);
    let previous_client = Client { lab: &lab, host: "m1", program: file };
    let current_client = Client { program: "drover", ..previous_client };
    let (previous, address) = (format_version(previous_client), lab.address("m1"));
    // With a hold, that release starts at the format before its own.
    let init = format!("swarm init --hold-format --dispatcher-heartbeat 20s --advertise-addr {address}");
    previous_client.run(&init).success();
    let token = previous_client.run("swarm join-token --quiet worker").success();
    lab.drover("w1", &format!("swarm join --token {token} {address}:2377")).success();
    let web = Service::create(&lab, "m1", "web", "--mode global drover/whoami");
    let task_ids = || Vec::from_iter(web.wait_until_running(2).0.into_iter().map(|task| task.id));
    let (before, write) = (task_ids(), "network create --driver overlay later");
    upgrade(&lab, "m1", &drover(), "--allow-quorum-loss")
        .fails_with(&[&format!("let the active format rise to {previous}"), "The upgrade was not started."]);

    replace_by_hand(&lab, "m1", &drover());

    wait_until_ready(&lab, "m1");
    current_client.run(write).fails_with(&["stop the daemons that `drover info` names"]);
    current_client.run("info").prints(&[&format!("Active: {}", previous - 1), "w1 (format version"]);

    replace_by_hand(&lab, "w1", &drover());

    current_client.wait_for_output("info", &format!("Active: {previous}"));
    current_client.run(write).success();
    assert_eq!(task_ids(), before);
}

fn previous_release_is_refused(previous_client: Client, previous: u32, current: u32) {
    let (lab, file) = (previous_client.lab, Path::new(previous_client.program));
    let refusal = |subject: &str| {
        format!("the active format of the cluster is {current}, and {subject} supports up to {previous}")
    };
    let expected = [&refusal("the file"), "The upgrade was not started."];
    upgrade(lab, "m2", file, "--node m3").fails_with(&expected);
    previous_client.run(&format!("upgrade {} --node w1", file.display())).fails_with(&expected);
    assert_eq!(hosts_running(lab, &drover()), HOSTS);

    let unreadable = format!("requires format version {current}, and this binary supports up to {previous}");
    for (host, message) in [("w1", refusal("this node")), ("m3", unreadable)] {
        replace_by_hand(lab, host, file);
        eventually(&format!("{host} logs {message:?}"), || {
            let log = fs::read_to_string(lab.host_dir(host).join("daemon.log")).unwrap();
            if log.contains(&message) { Ok(()) } else { Err(log) }
        });
        replace_by_hand(lab, host, &drover());
    }
    wait_until_ready(lab, "m3");
    Service::create(lab, "m3", "probe", "--mode global drover/whoami").wait_until_running(HOSTS.len());

    lab.drover("w1", "swarm leave").success();
    replace_by_hand(lab, "w1", file);
    for role in ["worker", "manager"] {
        let token = previous_client.run(&format!("swarm join-token --quiet {role}")).success();
        let join = format!("swarm join --token {token} {}:2377", lab.address("m1"));
        Client { host: "w1", ..previous_client }.run(&join).fails_with(&[&refusal("this node")]);
    }
}

/// `w1` is outside of the cluster, and [`use_commands_that_docker_lacks`] has saved the backup.
fn backup_from_before_the_rise_is_restored(client: Client) {
    let (lab, directory) = (client.lab, client.lab.host_dir(client.host).display().to_string());
    let backup = format!("{directory}/backup --passphrase-file {directory}/passphrase");
    replace_by_hand(lab, "w1", &drover());

    let restore = format!("swarm init --advertise-addr {} --restore {backup}", lab.address("w1"));
    lab.drover("w1", &format!("{restore} --availability drain")).success();

    lab.drover("w1", "service history shop_api").prints(&["create"]);
}

/// Returns the lines of output that an upgrade must not change.
fn list_objects(client: Client) -> Vec<String> {
    let commands = [
        "stack ls",
        "stack services shop",
        "stack export shop",
        "stack history shop --format '{{.Revision}} {{.Action}} {{.Outcome}} {{.Changes}}'",
        "service inspect --pretty shop_api shop_migrate shop_records",
        "route ls",
        "network ls",
        "secret inspect token",
    ];
    let outputs = commands.map(|command| client.run(command).success());
    // The tag `drover/whoami` names another image in each binary.
    let plan = run_with_compose_file(client, "plan --resolve-image changed", 2);
    let lines = outputs.iter().chain([&plan]).flat_map(|output| output.lines());
    // A spec no longer has the failure action that format 6 has filled in, and the index of a plan is a digest of the specs.
    let is_changed = |line: &str| line.trim() == "failure_action: pause" || line.starts_with("index ");
    lines.filter(|line| !is_changed(line)).map(str::to_owned).collect()
}

/// Runs commands that the golden output does not cover.
fn use_commands_that_docker_lacks(client: Client) {
    // These fail until all nodes have reported to the new leader.
    for (command, expected) in
        [("why", "No problems."), ("service why shop_api", "3 of 3 run"), ("network doctor", "ingress")]
    {
        eventually(&format!("`{command}` prints {expected:?}"), || {
            let output = client.run(command).into_result()?;
            if output.contains(expected) { Ok(()) } else { Err(output) }
        });
    }
    let directory = client.lab.host_dir(client.host).display().to_string();
    fs::write(format!("{directory}/passphrase"), "a passphrase for this test").unwrap();
    let backup = format!("--passphrase-file {directory}/passphrase {directory}/backup");
    for (command, expected) in [
        ("service history shop_api", "create"),
        ("audit", "node install"),
        (&format!("user create --role view --output {directory}/monitor monitor"), "Created user"),
        ("user ls", "monitor"),
        (&format!("swarm backup {backup}"), ""),
        (&format!("swarm verify-backup {backup}"), "Services"),
    ] {
        client.run(command).prints(&[expected]);
    }
}

/// Returns the format version that the binary of a client supports.
fn format_version(client: Client) -> u32 {
    let version = client.run("--version").success();
    version.rsplit_once("format ").unwrap().1.trim_end_matches(')').parse().unwrap()
}

fn wait_for_format(lab: &Lab, expected: &Value) {
    eventually(&format!("the format is {expected}"), || {
        let text = lab.drover("m2", "info --format '{{json .Swarm.Cluster.Format}}'").into_result()?;
        if serde_json::from_str::<Value>(&text).unwrap() == *expected { Ok(()) } else { Err(text) }
    });
}
