//! Invalid input and occupied ports: errors are clear.

use crate::support::{BackgroundProcess, Lab, Service, eventually, fetch, fetch_from_replicas};

#[test]
fn invalid_input_is_refused_with_helpful_errors() {
    let lab = Lab::start("input", 1, 2);
    flags_and_names(&lab);
    versions(&lab);
    ports(&lab);
}

fn flags_and_names(lab: &Lab) {
    let output = lab.drover("m1", "service create --replicsa 3 drover/whoami");
    assert_eq!(output.code, Some(125), "{output:?}");
    output.fails_with(&["--replicsa", "--replicas"]);
    lab.drover("m1", "service crate").fails_with(&["crate"]);
    lab.drover("m1", "service create").fails_with(&["IMAGE"]);
    let refused = [
        ("--publish 99999:80", "99999"),
        ("--publish abc", "abc"),
        ("--publish mode=hst,target=80", "hst"),
        ("--replicas -1", "-1"),
        ("--replicas x", "x"),
        ("--limit-memory lots", "lots"),
        ("--constraint nonsense", "nonsense"),
        ("--name 'two words'", "two words"),
        ("--restart-condition maybe", "maybe"),
        ("--mode singular", "singular"),
        ("--network nowhere", "nowhere"),
    ];
    for (flags, expected) in refused {
        lab.drover("m1", &format!("service create --detach {flags} drover/whoami")).fails_with(&[expected]);
    }
    lab.drover("m1", "service create --detach 'UPPER//case'").fails_with(&["UPPER//case"]);
    lab.drover("m1", "service scale nothing=3").fails_with(&["nothing"]);
    lab.drover("m1", "service scale nothing").fails_with(&["nothing"]);
    lab.drover("m1", "service inspect nothing").fails_with(&["no such service: nothing"]);
    lab.drover("m1", "node inspect nothing").fails_with(&["nothing"]);
    assert_eq!(lab.drover("m1", "service ls -q").success(), "", "no partly created service remains");
}

fn versions(lab: &Lab) {
    Service::create(lab, "m1", "web", "--replicas 0 drover/whoami");
    lab.drover("m1", "service create --detach --name web drover/whoami")
        .fails_with(&["name conflicts with an existing object: service web already exists"]);
    let socket = lab.host_dir("m1").join("drover.sock");
    let post = |path: &str, body: &str| {
        let line = format!(
            "curl -sS -w ' %{{http_code}}' --unix-socket {} -H 'Content-Type: application/json' -d '{body}' \
             'http://d/v1.44{path}'",
            socket.display()
        );
        lab.sh("m1", &line).success()
    };
    let text = post("/services/create", r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a"}}}"#);
    assert!(text.ends_with(" 409") && text.contains("already exists"), "{text}");
    let spec = r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"drover/whoami"}}}"#;
    let text = post("/services/web/update?version=1", spec);
    assert!(text.ends_with(" 500") && text.contains("update out of sequence"), "{text}");
    let text = post("/services/web/update", spec);
    assert!(text.ends_with(" 400"), "{text}");
    let text = post("/services/create", "{ nonsense");
    assert!(text.ends_with(" 400"), "{text}");
    let text = post("/nowhere", "{}");
    assert!(text.ends_with(" 404"), "{text}");
}

fn ports(lab: &Lab) {
    let pid_file = lab.host_dir("w1").join("squatter.pid");
    let line = format!("echo $$ > {}; exec busybox httpd -f -p 8080", pid_file.display());
    let _port_user = BackgroundProcess::start(lab.command_on("w1", &["sh", "-c", &line]));
    eventually(10, "the port is taken", || {
        lab.sh("w1", "curl -s -o /dev/null http://localhost:8080/").into_result()
    });
    let open = Service::create(lab, "m1", "open", "--replicas 3 --publish 8080:8080 drover/whoami");
    open.wait_until_running(3);
    for host in ["m1", "w2"] {
        eventually(10, &format!("{host} serves"), || fetch_from_replicas(lab.address(host), 8080, 3));
    }
    lab.drover("m1", "service create --detach --name other --publish 8080:80 drover/whoami")
        .fails_with(&["port '8080' is already in use by service 'open'", "as an ingress port"]);
    assert!(fetch(lab.address("w1"), 8080).is_err(), "another process has the port there");
    let log = std::fs::read_to_string(lab.host_dir("w1").join("daemon.log")).unwrap();
    assert!(log.contains("8080"), "the daemon names the port it cannot open");
    lab.sh("w1", &format!("kill $(cat {})", pid_file.display())).success();
    eventually(10, "w1 serves once the port is free", || fetch_from_replicas(lab.address("w1"), 8080, 3));
    open.remove();
    lab.wait_until_clean();
}
