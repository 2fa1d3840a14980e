//! Clients that reach a cluster over SSH, and their contexts.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::support::{Lab, SshServers, Terminal, box_archive, drover, eventually};

#[test]
fn clients_reach_a_daemon_over_ssh() {
    let lab = Lab::start("ssh", 2, 1);
    let servers = SshServers::start(&lab, &["m1", "m2"]);
    let host = format!("ssh://root@{}", lab.address("m1"));
    lab.load_on_all_hosts(&box_archive(servers.dir()));
    eventually("m1 lists m2 as a manager", || {
        let managers = lab.drover("m1", "info --format '{{json .Swarm.RemoteManagers}}'").success();
        if managers.contains(&format!("{}:", lab.address("m2"))) { Ok(()) } else { Err(managers) }
    });

    servers.sh(&format!("drover context create prod {host} && drover context use prod")).success();
    commands_log_in_once(&servers, "web");
    servers.sh(&format!("drover -H {host}{} service ls", lab.socket("m1").display())).prints(&["web"]);
    servers.sh(&format!("drover -H {host}/no/such.sock ps")).fails_with(&["/no/such.sock"]);

    servers.sh("docker --context prod service ls").prints(&["web"]);
    servers.sh(&format!("docker context create other --docker host={host}")).success();
    servers.sh("drover --context other service ls").prints(&["web"]);
    servers.sh("docker context use other && drover context ls").prints(&["prod *", "other"]);

    servers
        .sh("drover node promote w1 && drover context ls")
        .prints(&[&format!("ssh://root@{}", lab.address("w1"))]);

    // A server that does not recognize the offer to multiplex passes it to the daemon, as older ones do.
    replace_remote_program(&servers, r"{ printf '\r\n'; exec cat; } <&3 >$0.$$ 2>&- & exec <$0.$$");
    commands_log_in_once(&servers, "older");

    replace_remote_program(&servers, "case $DROVER_HOST in */m1/*) exit 1;; esac");
    servers
        .sh("drover service rm older 2>&1")
        .prints(&[&format!("manager at ssh://root@{}", lab.address("m2"))]);
    servers.sh("drover swarm join-token worker && drover network create -d overlay shared").success();
    servers.sh("drover volume create local").fails_with(&["Cannot connect", "--host"]);
    servers.sh("drover node update --label-add a=b self").fails_with(&["name the node"]);

    context_follows_the_managers(&lab, &servers);

    replace_remote_program(&servers, "echo Welcome");
    servers.sh(r#"sed -i 's/"DroverClusterID":"/&x/' $DOCKER_CONFIG/contexts/meta/*/meta.json"#).success();
    servers.sh("drover service rm web").fails_with(&["another cluster"]);

    ssh_prompts_and_survives_an_interrupt(&lab, &servers);
}

/// Expects that logins to m1 fail.
fn context_follows_the_managers(lab: &Lab, servers: &SshServers) {
    let [m1, m2, w1] = ["m1", "m2", "w1"].map(|host| format!("ssh://root@{}", lab.address(host)));

    servers
        .sh(&format!("drover context update prod {m2} 2>&1"))
        .prints(&[&format!("cannot fail over to {m1}")]);
    servers.sh(&format!("drover context update prod {m2} {w1} {m1} && drover node demote w1")).success();

    servers.sh("drover context ls").prints(&[&format!("{m2}, {m1}")]);
}

fn commands_log_in_once(servers: &SshServers, service: &str) {
    let before = (servers.logins("m1"), servers.logins("m2"));

    servers
        .sh(&format!("drover service create --replicas 2 --update-monitor 1s --name {service} drover/whoami"))
        .success();
    servers.sh("drover service ls").prints(&[service, "2/2"]);
    servers.sh("echo typed | drover run --rm -i test/box:1 cat").prints(&["typed"]);

    assert_eq!((servers.logins("m1"), servers.logins("m2")), (before.0 + 3, before.1));
}

/// Has the sessions run a line of the shell before `drover`. It has a FIFO at `$0.$$`, and its input also as descriptor 3.
fn replace_remote_program(servers: &SshServers, line: &str) {
    let path = servers.dir().join("remote/drover");
    fs::remove_file(&path).unwrap();
    fs::write(
        &path,
        format!("#!/bin/sh\nmkfifo $0.$$; exec 3<&0\n{line}\nexec {} \"$@\"\n", drover().display()),
    )
    .unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
}

fn ssh_prompts_and_survives_an_interrupt(lab: &Lab, servers: &SshServers) {
    servers.forget_host_keys();
    let before = servers.logins("m1");
    let run = r#"drover --context other run --rm test/box:1 sh -c 'trap "exit 7" INT; echo started; while :; do sleep 1; done'"#;
    let terminal = Terminal::start(
        lab,
        "ssh",
        &format!("{} trap : INT; {run}; echo status $?; read line", servers.environment()),
    );

    terminal.wait_for("continue connecting");
    terminal.press(&["yes", "Enter"]);
    terminal.wait_for("started");
    terminal.press(&["C-c"]);

    terminal.wait_for("status 7");
    assert_eq!(servers.logins("m1"), before + 1);
    eventually("ssh has ended", || {
        let open = lab.sh("m1", "ss -Htn state established sport = :22").success();
        if open.trim().is_empty() { Ok(()) } else { Err(open) }
    });
}
