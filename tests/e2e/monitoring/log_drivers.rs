//! Log drivers that send to a collector: rsyslog, systemd-journald, and one in Python for Fluentd's protocol and GELF.

use std::fs;

use serde_json::{Value, json};

use crate::support::{BackgroundProcess, Lab, Service, box_archive, eventually};

const IMAGE: &str = "test/box:1";
const COLLECTOR: &str = include_str!("../support/log_collector.py");

/// A host, in whose directory collectors write the file `received`.
struct Host {
    lab: Lab,
    dir: String,
}

impl Host {
    fn start(test: &str) -> Host {
        let lab = Lab::start(test, 1, 0);
        lab.load_on_all_hosts(&box_archive(&lab.host_dir("m1")));
        Host { dir: lab.host_dir("m1").display().to_string(), lab }
    }

    fn docker(&self, args: &str) -> String {
        self.lab.docker("m1", args).success()
    }

    fn sh(&self, line: &str) -> String {
        self.lab.sh("m1", &format!("set -e; cd {}; {line}", self.dir)).success()
    }

    /// Starts a collector, and waits until a command finds it ready.
    fn collector(&self, command: &str, is_ready: &str) -> BackgroundProcess {
        let line = format!("cd {}; echo $$ >collector.pid; exec {command}", self.dir);
        let process = BackgroundProcess::start(self.lab.command_on("m1", &["sh", "-c", &line]));
        eventually("the collector listens", || self.lab.sh("m1", is_ready).into_result());
        process
    }

    fn python_collector(&self) -> BackgroundProcess {
        fs::write(format!("{}/collector.py", self.dir), COLLECTOR).unwrap();
        self.collector("/usr/bin/python3 collector.py received", &listens(24224))
    }

    /// Waits for a text, and returns everything that was received.
    fn wait_for(&self, text: &str) -> String {
        let received = || fs::read_to_string(format!("{}/received", self.dir)).unwrap_or_default();
        let end = |all: String| all.chars().skip(all.len().saturating_sub(2000)).collect();
        eventually(text, || {
            let all = received();
            if all.contains(text) && all.ends_with('\n') { Ok(all) } else { Err(end(all)) }
        })
        .0
    }

    /// Waits for a text in the local log of a container.
    fn wait_for_notice(&self, container: &str, text: &str) -> String {
        eventually(text, || {
            let notices = self.lab.docker("m1", &format!("logs {container}")).stderr;
            if notices.contains(text) { Ok(notices) } else { Err(notices) }
        })
        .0
    }

    /// Starts a container that runs each script that [`Host::let_run`] gives it.
    fn run_on_request(&self, name: &str, flags: &str) {
        self.sh(&format!("mkfifo {name}.fifo"));
        let mount = format!("--volume {}/{name}.fifo:/fifo", self.dir);
        self.docker(&format!(
            "run --detach --name {name} {mount} {flags} {IMAGE} sh -c 'while :; do sh /fifo; done'"
        ));
    }

    fn let_run(&self, name: &str, script: &str) {
        self.sh(&format!("echo '{script}' >{name}.fifo"));
    }
}

fn listens(port: u16) -> String {
    format!("ss --listening --tcp --numeric | grep -q :{port}")
}

fn messages(received: &str) -> Vec<Value> {
    received.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[track_caller]
fn assert_fields(message: &Value, expected: Value) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&message[name], value, "{name} of {message}");
    }
}

#[test]
fn rsyslog_receives_all_formats_over_all_transports() {
    let host = Host::start("syslog");
    let dir = &host.dir;
    host.sh("new='openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -x509 -days 1'
        $new -subj /CN=ca -keyout ca.key -out ca.pem
        $new -subj /CN=peer -keyout peer.key -out peer.pem -CA ca.pem -CAkey ca.key \
            -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1");
    let config = format!(
        r#"global(defaultNetstreamDriverCAFile="{dir}/ca.pem" defaultNetstreamDriverCertFile="{dir}/peer.pem"
            defaultNetstreamDriverKeyFile="{dir}/peer.key")
        module(load="imudp") module(load="imtcp") module(load="imuxsock" sysSock.use="off")
        input(type="imuxsock" socket="{dir}/log.sock")
        input(type="imudp" address="127.0.0.1" port="514")
        input(type="imtcp" address="127.0.0.1" port="514")
        input(type="imtcp" address="127.0.0.1" port="6514"
            streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
        template(name="line" type="string" string="%pri-text% %programname% %msg:R,ERE,0,FIELD:[^ ].*--end%\n")
        action(type="omfile" file="{dir}/received" template="line")"#
    );
    fs::write(format!("{dir}/rsyslog.conf"), config).unwrap();
    let _rsyslog = host.collector("rsyslogd -n -i NONE -f $PWD/rsyslog.conf", &listens(6514));
    let run = |name: &str, options: &str| {
        let options: String =
            options.split(' ').map(|option| format!("--log-opt syslog-{option} ")).collect();
        let flags = format!("--name {name} --log-driver syslog --log-opt tag={{{{.Name}}}} {options}");
        host.lab.docker("m1", &format!("run {flags} {IMAGE} sh -c 'echo out; echo err >&2'"))
    };
    let tls = "address=tcp+tls://127.0.0.1:6514";
    let certificates = format!("tls-ca-cert={dir}/ca.pem tls-cert={dir}/peer.pem tls-key={dir}/peer.key");

    for (name, options, facility) in [
        ("unix", format!("address=unix://{dir}/log.sock"), "daemon"),
        ("udp", "address=udp://localhost format=rfc3164 facility=local3".to_owned(), "local3"),
        ("tcp", "address=tcp://127.0.0.1 format=rfc5424micro".to_owned(), "daemon"),
        ("tls", format!("{tls} format=rfc5424 {certificates}"), "daemon"),
    ] {
        run(name, &options).success();

        host.wait_for(&format!("{facility}.info {name} out\n"));
        host.wait_for(&format!("{facility}.err {name} err\n"));
        assert_eq!(host.docker(&format!("logs {name}")), "out");
    }
    run("untrusted", tls).fails_with(&["failed to initialize logging driver", "certificate"]);
    run("absent", "address=tcp://127.0.0.1:1").fails_with(&["connect to tcp://127.0.0.1:1", "refused"]);
    run("typo", "adress=udp://localhost")
        .fails_with(&["unknown log opt 'syslog-adress' for syslog log driver"]);
}

#[test]
fn journald_as_the_default_driver_receives_the_logs_of_tasks() {
    let host = Host::start("journald");
    // The mounts are those of the lab's host alone, and hide the journal of the machine, which may have no id.
    host.sh(r"for dir in /run/systemd /run/log; do mkdir -p $dir; mount -t tmpfs tmpfs $dir; done
        mkdir /run/systemd/journald.conf.d
        printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n' >/run/systemd/journald.conf.d/test.conf
        mkdir /run/etc; cp /etc/hosts /run/etc; echo 0123456789abcdef0123456789abcdef >/run/etc/machine-id
        mount -t overlay overlay -o lowerdir=/run/etc:/etc /etc");
    let _journald = host.collector("systemd-journald", "test -S /run/systemd/journal/socket");
    let config = json!({"log-driver": "journald", "log-opts": {"labels-regex": "service.name$", "tag": "swarm/{{.ID}}"}});
    fs::write(format!("{}/daemon.json", host.dir), config.to_string()).unwrap();
    host.lab.run_lab("kill", &["--daemon", "m1"]).success();
    host.lab.run_lab("start", &["m1"]).success();
    eventually("the manager is back", || host.lab.leader("m1"));

    let flags = format!("--stop-grace-period 0s {IMAGE} sh -c 'echo hello >&2; sleep 1000'");
    Service::create(&host.lab, "m1", "web", &flags).wait_until_running(1);

    let query =
        "journalctl --directory /run/log/journal --output json COM_DOCKER_SWARM_SERVICE_NAME=web | grep .";
    let (entries, _) = eventually("the journal has the line", || host.lab.sh("m1", query).into_result());
    let id = host.docker("ps --quiet");
    let expected = json!({"MESSAGE": "hello", "PRIORITY": "3", "CONTAINER_ID": id, "SYSLOG_IDENTIFIER": format!("swarm/{id}")});
    assert_fields(&messages(&entries)[0], expected);
    assert_eq!(host.docker(&format!("inspect --format {{{{.HostConfig.LogConfig.Type}}}} {id}")), "journald");
    assert_eq!(host.lab.docker("m1", "service logs --raw web").stderr.trim(), "hello");
}

#[test]
fn fluentd_and_gelf_messages_are_decoded_by_other_libraries() {
    let host = Host::start("fluentd");
    let _collector = host.python_collector();
    let long_line = "busybox seq -s , 5000";

    let options =
        "--log-opt fluentd-request-ack=true --log-opt fluentd-sub-second-precision=true --log-opt env=STAGE";
    let flags =
        format!("--name parts --env STAGE=test --log-driver fluentd {options} --log-opt cache-disabled=true");
    let printed = host.docker(&format!("run {flags} {IMAGE} {long_line}"));

    let parts = messages(&host.wait_for(r#""partial_last": "true""#));
    let text: String = parts.iter().map(|part| part["log"].as_str().unwrap()).collect();
    assert_eq!(text, printed);
    assert_fields(
        &parts[1],
        json!({"container_name": "/parts", "source": "stdout", "STAGE": "test", "partial_ordinal": "2"}),
    );
    assert!(parts[0]["time"].is_f64(), "{}", parts[0]["time"]);
    host.lab.docker("m1", "logs parts").fails_with(&["does not support reading"]);

    for (name, options) in [
        ("gzip", "udp://localhost"),
        ("zlib", "udp://localhost --log-opt gelf-compression-type=zlib"),
        ("tcp", "tcp://localhost"),
    ] {
        let flags = format!("--name {name} --label tier=a --log-driver gelf --log-opt labels=tier");
        let printed = host
            .docker(&format!("run {flags} --log-opt gelf-address={options} {IMAGE} busybox seq -s , 3000"));

        let all = messages(&host.wait_for(&format!(r#""_container_name": "{name}""#)));
        let expected = json!({"version": "1.1", "level": 6, "short_message": printed, "_tier": "a", "_image_name": IMAGE});
        assert_fields(all.last().unwrap(), expected);
    }

    let flags =
        format!("--stop-grace-period 0s --log-driver fluentd {IMAGE} sh -c 'echo of a task; sleep 1000'");
    Service::create(&host.lab, "m1", "web", &flags);
    host.wait_for(r#""log": "of a task""#);
}

#[test]
fn logs_keep_flowing_without_the_daemon_and_after_failures_of_the_collector_and_the_forwarder() {
    let host = Host::start("outage");
    let collector = host.python_collector();
    host.run_on_request("app", "--log-driver fluentd --log-opt max-buffer-size=16k");

    host.lab.run_lab("kill", &["--daemon", "m1"]).success();
    host.let_run("app", "busybox seq 5000; echo without the daemon");
    assert_eq!(host.wait_for("without the daemon").lines().count(), 5001, "the blocking mode drops nothing");
    host.lab.run_lab("start", &["m1"]).success();
    eventually("the manager is back", || host.lab.leader("m1"));

    host.sh("kill -KILL $(cat collector.pid)");
    collector.wait();
    host.let_run("app", "busybox seq 5000; echo during the outage >&2");
    host.wait_for_notice("app", "during the outage");
    host.wait_for_notice("app", "drover: cannot send the log to tcp://127.0.0.1:24224");
    let _collector = host.python_collector();
    let after = messages(&host.wait_for("during the outage")).split_off(5001);
    let notices = host.wait_for_notice("app", "lines of this log were not delivered");
    // One message is the notice.
    let notice = format!("drover: {} lines of this log were not delivered", 5001 - (after.len() - 1));
    assert!(notices.contains(&notice), "{notice}: {notices}");
    host.wait_for(&notice);

    let init = host.docker("inspect --format {{.State.Pid}} app");
    host.sh(&format!("kill -KILL $(pgrep -f log-forwarder -P $(ps -o ppid= -p {init}))"));
    host.wait_for_notice("app", "the log forwarder has exited");
    host.let_run("app", "while :; do echo with a new forwarder; sleep 0.2; done");
    host.wait_for("with a new forwarder");
}

#[test]
fn stalled_collector_blocks_neither_the_shim_nor_a_non_blocking_container() {
    let host = Host::start("stalled");
    let never_reads =
        r#"import socket, time; server = socket.create_server(("127.0.0.1", 24224)); time.sleep(1000)"#;
    let _collector = host.collector(&format!("/usr/bin/python3 -c '{never_reads}'"), &listens(24224));
    let flags = "--log-driver fluentd --log-opt fluentd-request-ack=true --log-opt fluentd-read-timeout=1h";
    host.run_on_request("blocking", &format!("{flags} --log-opt max-buffer-size=16k"));
    host.run_on_request(
        "dropping",
        &format!("{flags} --log-opt max-buffer-size=16k --log-opt mode=non-blocking"),
    );

    for name in ["blocking", "dropping"] {
        host.let_run(name, "echo started >&2; busybox seq 100000; echo finished >&2");
    }

    host.wait_for_notice("dropping", "finished");
    assert!(!host.wait_for_notice("blocking", "started").contains("finished"));
    assert_eq!(host.docker("exec blocking echo responsive"), "responsive");
    host.docker("kill blocking dropping");
    host.wait_for_notice("blocking", "the last lines were not delivered");
    host.wait_for_notice("dropping", "100002 lines of this log were not delivered");
}
