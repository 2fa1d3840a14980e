//! The configuration file of the daemon: defaults of containers, TLS with the operator's certificates, and `teardown`.

use std::fs;

use crate::support::{Lab, Service, box_archive, eventually};

const IMAGE: &str = "test/box:1";

fn start(test: &str) -> Lab {
    let lab = Lab::start(test, 1, 0);
    lab.load_on_all_hosts(&box_archive(&lab.host_dir("m1")));
    lab
}

fn restart_with(lab: &Lab, json: &str) {
    fs::write(lab.host_dir("m1").join("daemon.json"), json).unwrap();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the manager is back", || lab.leader("m1"));
}

#[test]
fn new_containers_and_tasks_get_the_defaults_of_the_daemon() {
    let lab = start("defaults");
    lab.docker("m1", &format!("create --name earlier {IMAGE}")).success();
    restart_with(
        &lab,
        r#"{"log-opts": {"max-size": "4k", "max-file": "2"}, "no-new-privileges": true, "userns-remap": "default",
            "default-ulimits": {"nofile": {"Name": "nofile", "Soft": 300, "Hard": 400}}}"#,
    );
    let script = "busybox seq 2000; ulimit -n; busybox grep NoNewPrivs /proc/self/status";

    lab.docker("m1", &format!("run --name alone {IMAGE} sh -c '{script}'")).success();
    let flags = format!("--stop-grace-period 0s {IMAGE} sh -c '{script}; sleep 1000'");
    Service::create(&lab, "m1", "task", &flags).wait_until_running(1);

    for logs in ["logs alone", "service logs --raw task"] {
        let (lines, _) = eventually("the script has ended", || {
            let text = lab.docker("m1", logs).into_result()?;
            if text.trim_end().ends_with("300\nNoNewPrivs:\t1") {
                Ok(text.lines().count())
            } else {
                Err(text)
            }
        });
        assert!((40..200).contains(&lines), "{logs}: two files of 4 kB have {lines} lines");
    }
    lab.docker("m1", "inspect --format {{.HostConfig.LogConfig.Config}} earlier").prints(&["max-size:100m"]);
    lab.docker("m1", "info --format {{.Warnings}}")
        .prints(&["userns-remap", "root in containers is root on the host"]);
}

#[test]
fn tcp_address_is_served_once_it_exists_and_only_with_a_valid_certificate() {
    let lab = Lab::start_with("tlsfiles", 1, 0, &["--no-init"]);
    let (dir, address) = (lab.host_dir("m1").display().to_string(), lab.address("m1"));
    let create_certificates = format!(
        "set -e; cd {dir}; new='openssl req -newkey rsa:2048 -nodes -x509 -days 1'
         for ca in ca other-ca; do $new -subj /CN=$ca -keyout $ca-key.pem -out $ca.pem; done
         issue() {{ $new -subj /CN=$1 -keyout $1-key.pem -out $1.pem -CA $2.pem -CAkey $2-key.pem \
             -addext basicConstraints=CA:FALSE -addext $3; }}
         issue server ca subjectAltName=IP:{address}
         issue client ca extendedKeyUsage=clientAuth
         issue stranger other-ca extendedKeyUsage=clientAuth"
    );
    lab.sh("m1", &create_certificates).success();
    let config = |key: &str| {
        let json = format!(
            r#"{{"tlsverify": true, "tlscacert": "{dir}/ca.pem", "tlscert": "{dir}/server.pem", "tlskey": "{dir}/{key}"}}"#
        );
        fs::write(format!("{dir}/daemon.json"), json).unwrap();
        lab.drover("m1", &format!("daemon --validate --config-file {dir}/daemon.json"))
    };
    config("client-key.pem").fails_with(&["server.pem cannot be used with tlskey"]);
    config("server-key.pem").prints(&["configuration OK"]);
    restart_without_the_address(&lab);
    let docker = |client: &str| {
        let flags =
            format!("--tlscacert {dir}/ca.pem --tlscert {dir}/{client}.pem --tlskey {dir}/{client}-key.pem");
        lab.docker("m1", &format!("-H tcp://{address}:2376 --tlsverify {flags} volume create {client}"))
    };

    eventually("the client is served", || docker("client").into_result());

    assert!(!docker("stranger").is_success());
    assert!(!lab.docker("m1", &format!("-H tcp://{address}:2376 volume create plain")).is_success());
    assert_eq!(lab.docker("m1", "volume ls --quiet").success().trim(), "client");
}

/// Restarts the daemon while its host lacks the address of `--listen` and `--metrics-addr`, and then restores that.
fn restart_without_the_address(lab: &Lab) {
    let address = lab.address("m1");
    let own =
        lab.sh("m1", &format!("ip -o address show to {address} | awk '{{print $4, \"dev\", $2}}'")).success();
    let warnings = || lab.docker("m1", "info --format {{.Warnings}}").into_result();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.sh("m1", &format!("ip address del {own}")).success();

    lab.run_lab("start", &["m1"]).success();

    let (reported, _) = eventually("the Unix socket is served", warnings);
    for port in [2376, 9323] {
        assert!(reported.contains(&format!("cannot listen on {address}:{port}")), "{reported}");
    }
    lab.sh("m1", &format!("ip address add {own}")).success();
    eventually("the warnings end", || {
        warnings().and_then(|text| if text.contains("cannot listen") { Err(text) } else { Ok(()) })
    });
    lab.sh("m1", &format!("curl -sf -m 20 {address}:9323/metrics")).success();
}

#[test]
fn teardown_ends_what_outlives_the_daemon_and_keeps_the_data() {
    let lab = start("teardown");
    let (dir, links) =
        (lab.host_dir("m1").display().to_string(), || lab.sh("m1", "ip -brief link").success());
    Service::create(&lab, "m1", "web", "--publish 8080:8080 drover/whoami").wait_until_running(1);
    lab.docker("m1", "network create local").success();
    let flags = "--detach --name kept --init --restart always --network local --publish 81:80";
    lab.docker("m1", &format!("run {flags} {IMAGE} sleep 1000")).success();
    let teardown = format!(
        "teardown --config-file {dir}/daemon.json --data-root {dir}/data --listen unix://{dir}/drover.sock"
    );
    lab.drover("m1", &teardown).fails_with(&["another daemon works on"]);
    lab.run_lab("kill", &["--daemon", "m1"]).success();

    lab.drover("m1", &teardown).success();

    assert!(lab.containers("m1").is_empty(), "{:?}", lab.containers("m1"));
    eventually("only the links of the host are left", || {
        Some(links()).filter(|links| links.lines().count() > 2).map_or(Ok(()), Err)
    });
    assert_eq!(
        lab.sh("m1", "nft list tables; ss --no-header --listening --tcp --numeric").success().trim(),
        ""
    );
    assert!(!lab.socket("m1").exists());
    lab.run_lab("start", &["m1"]).success();
    eventually("the container runs again", || lab.docker("m1", "exec kept echo").into_result());
    eventually("the service answers again", || lab.sh("m1", "curl -sf 127.0.0.1:8080").into_result());
}

#[test]
fn clients_see_a_version_that_they_accept_and_an_id_that_outlives_the_daemon() {
    let lab = start("identity");
    let info = |field: &str| lab.docker("m1", &format!("info --format {{{{.{field}}}}}")).success();
    let id = info("ID");

    restart_with(&lab, r#"{"default-address-pools": [{"base": "10.200.0.0/16", "size": 24}]}"#);

    assert_eq!((id.len(), info("ID")), (36, id));
    assert!(info("ServerVersion").starts_with("29.5.0+drover."));
    assert_eq!(info("IndexServerAddress"), "https://index.docker.io/v1/");
    assert_eq!(info("DefaultAddressPools"), "[{10.200.0.0/16 24}]");
}

#[test]
fn plain_tcp_beyond_loopback_needs_a_confirmation() {
    let lab = Lab::start_with("plaintcp", 1, 0, &["--no-init"]);
    let dir = lab.host_dir("m1").display().to_string();
    let validate = |flags: &str| {
        let files = format!("--config-file {dir}/daemon.json --data-root {dir}/data");
        lab.drover("m1", &format!("daemon --validate {files} {flags}"))
    };

    validate("--listen tcp://0.0.0.0:2375").fails_with(&["root privileges", "--tlsverify=false"]);
    validate("--listen tcp://0.0.0.0:2375 --tlsverify=false").prints(&["configuration OK"]);
    validate("--listen tcp://127.0.0.1:2375").prints(&["configuration OK"]);
}
