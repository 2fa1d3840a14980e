//! Invalid input and occupied ports: errors are clear, and input beyond a limit takes little memory and time.

use std::path::Path;

use crate::support::{
    BackgroundProcess, CommandOutput, Lab, Service, drover, eventually, fetch, fetch_from_replicas,
};

/// The limit of the private memory of daemons and clients, including the stacks of their threads.
const MEMORY_LIMIT: &str = "--data=1073741824";

#[test]
fn invalid_input_is_refused_with_helpful_errors() {
    let lab = Lab::start("input", 1, 2);
    flags_and_names(&lab);
    versions(&lab);
    ports(&lab);
    control_characters(&lab);
    for host in lab.hosts() {
        let pid = lab.daemon_pid(host).unwrap().to_string();
        CommandOutput::run(std::process::Command::new("prlimit").args(["--pid", &pid, MEMORY_LIMIT]))
            .success();
    }
    let dir = tempfile::tempdir().unwrap();
    templates(&lab, dir.path());
    dockerfiles(&lab, dir.path());
    compose_files(&lab, dir.path());
    sizes(&lab, dir.path());
    large_plan(&lab, dir.path());
    large_stack(&lab, dir.path());
    large_uploads(&lab, dir.path());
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
    eventually("the port is taken", || {
        lab.sh("w1", "curl -s -o /dev/null http://localhost:8080/").into_result()
    });
    let open = Service::create(lab, "m1", "open", "--replicas 3 --publish 8080:8080 drover/whoami");
    open.wait_until_running(3);
    for host in ["m1", "w2"] {
        eventually(&format!("{host} serves"), || fetch_from_replicas(lab.address(host), 8080, 3));
    }
    lab.drover("m1", "service create --detach --name other --publish 8080:80 drover/whoami")
        .fails_with(&["port '8080' is already in use by service 'open'", "as an ingress port"]);
    assert!(fetch(lab.address("w1"), 8080).is_err(), "another process has the port there");
    eventually("the daemon names the port it cannot open", || {
        let log = std::fs::read_to_string(lab.host_dir("w1").join("daemon.log")).unwrap();
        if log.contains("port=8080 ") { Ok(()) } else { Err(log) }
    });
    lab.sh("w1", &format!("kill $(cat {})", pid_file.display())).success();
    eventually("w1 serves once the port is free", || fetch_from_replicas(lab.address("w1"), 8080, 3));
    open.remove();
    lab.wait_until_clean();
}

fn control_characters(lab: &Lab) {
    let text = "a\x1b]0;b\x07\nc";
    let flags = format!("--restart-condition none --sysctl 'net.{text}=1' drover/whoami");
    let service = Service::create(lab, "m1", "escape", &flags);
    eventually("the task has the error", || {
        let errors = lab.drover("m1", "service ps --no-trunc --format '{{.Error}}' escape").into_result()?;
        if errors.contains(text) { Ok(()) } else { Err(errors) }
    });
    lab.drover("m1", &format!("network rm '{text}'")).fails_with(&["a\\u001b]0;b\\u0007"]);

    for command in ["service ps --no-trunc escape", "service why escape", "service inspect --pretty escape"] {
        let line = format!("{} {command}", drover().display());
        let shown =
            lab.run("m1", &["script", "--quiet", "--return", "--command", &line, "/dev/null"]).success();
        assert!(shown.contains("a\\u001b]0;b\\u0007") && !shown.contains('\x1b'), "{command}: {shown:?}");
    }
    lab.drover("m1", "service why escape").prints(&["a\\u001b]0;b\\u0007\\nc"]);
    lab.drover("m1", "service ps --no-trunc escape").prints(&["a\\u001b]0;b\\u0007\\nc"]);
    service.remove();
}

/// Runs the client in a directory, with limits on its memory and time.
fn limited(lab: &Lab, dir: &Path, args: &str) -> CommandOutput {
    let program = drover();
    lab.sh(
        "m1",
        &format!("cd {} && timeout 60 prlimit {MEMORY_LIMIT} {} {args}", dir.display(), program.display()),
    )
}

fn templates(lab: &Lab, dir: &Path) {
    let doubling = "{{$a := `x`}}".to_owned() + &"{{$a = print $a $a}}".repeat(60);
    let loops = "{{range $}}".repeat(60) + &"{{end}}".repeat(60);
    let widths = format!("{{{{printf `{}` {}}}}}", "%65535d".repeat(10_000), "1 ".repeat(10_000));
    for template in [&doubling, &loops, &widths] {
        for args in [
            format!("service create --detach --env 'A={template}' drover/whoami"),
            format!("service create --detach --hostname '{template}' drover/whoami"),
            format!("run --detach --log-driver syslog --log-opt 'tag={template}' drover/whoami"),
            format!("node ls --format '{template}'"),
        ] {
            limited(lab, dir, &args).fails_with(&["templates", "more than"]);
        }
    }

    // Managers store a config without expanding it.
    std::fs::write(dir.join("config"), doubling).unwrap();
    limited(lab, dir, "config create --template-driver golang doubling config").success();
    let service = Service::create(lab, "m1", "stored", "--mode global --config doubling drover/whoami");
    service.wait_for_error("templates process more than 16MiB");
    service.remove();
}

fn dockerfiles(lab: &Lab, dir: &Path) {
    let megabyte = "x".repeat(1 << 20);
    std::fs::create_dir(dir.join("context")).unwrap();
    for (instructions, expected) in [
        ("ENV A=x\n".to_owned() + &"ENV A=$A$A$A$A\n".repeat(30), "bytes of variables"),
        (format!("EXPOSE {}", "1-65535 ".repeat(10_000)), "exposed ports"),
        (format!("MAINTAINER {megabyte}{megabyte}{megabyte}\n{}", "USER a\n".repeat(9000)), "exceed 8 MiB"),
        ("USER a\n".repeat(10_000), "10000 instructions"),
        (format!("USER {}a{}", "${a:-".repeat(100_000), "}".repeat(100_000)), "nested deeper than 32"),
        (megabyte.repeat(4), "more than 4194304 bytes"),
    ] {
        std::fs::write(dir.join("context/Dockerfile"), format!("FROM scratch\n{instructions}")).unwrap();
        limited(lab, dir, "build context").fails_with(&[expected]);
    }
}

fn compose_files(lab: &Lab, dir: &Path) {
    let aliases: String = (1..40).map(|at| format!("x-{at}: &a{at} [*a{0}, *a{0}]\n", at - 1)).collect();
    let ports = "'1-65535:1-65535', ".repeat(2000);
    for (text, expected) in [
        (format!("services: {{a: {{image: x, ports: [{ports}]}}}}"), "more than 100000 ports"),
        (format!("x-0: &a0 x\n{aliases}"), "exceeds 32 MiB"),
        (format!("x-a: {}{}", "[".repeat(100), "]".repeat(100)), "more than 64 levels"),
        ("#".repeat(2 << 20), "larger than 1 MiB"),
    ] {
        std::fs::write(dir.join("compose.yaml"), text).unwrap();
        limited(lab, dir, "stack config --compose-file compose.yaml").fails_with(&[expected]);
    }
}

fn sizes(lab: &Lab, dir: &Path) {
    let bindings = [r#"{"HostPort":"1-65535"}"#; 4].join(",");
    let body =
        format!(r#"{{"Image":"drover/whoami","HostConfig":{{"PortBindings":{{"1-65535":[{bindings}]}}}}}}"#);
    let socket = lab.socket("m1").display().to_string();
    let (header, url) = ("Content-Type: application/json", "http://d/containers/create");
    lab.run("m1", &["curl", "-sS", "-m", "60", "--unix-socket", &socket, "-H", header, "-d", &body, url])
        .prints(&["may publish 200000 ports"]);
    let users: Vec<String> = (0..1001).map(|at| format!("u{at}:{{SHA}}{}=", "A".repeat(27))).collect();
    let route = |option: &str| {
        format!("service create --detach --route a.test --label 'drover.route.{option}' drover/whoami")
    };
    let ranges = "-p 1-65535:1-65535 ".repeat(2000);
    let labels: String = (0..30).map(|at| format!("l{at}={}\n", "x".repeat(100_000))).collect();
    std::fs::write(dir.join("labels"), labels).unwrap();
    std::fs::write(dir.join("secret"), "x".repeat(600_000)).unwrap();
    for (args, expected) in [
        (format!("service create --detach {ranges} drover/whoami"), "more than 100000 ports"),
        (format!("create {ranges} drover/whoami"), "more than 100000 ports"),
        ("create --label-file labels drover/whoami".into(), "larger than 2097152 bytes"),
        ("secret create large secret".into(), "512000"),
        ("service create --detach --replicas 1000001 drover/whoami".into(), "may have 1000000"),
        (format!("service create --detach --name {} drover/whoami", "a".repeat(64)), "63 characters"),
        (format!("volume create {}", "a".repeat(256)), "255 characters"),
        (route(&format!("basic_auth=a:$2y$15${}", "a".repeat(53))), "use 4 to 14"),
        (route(&format!("basic_auth={}", users.join(","))), "1000 users"),
        (route("certificate=a,b,c,d,e"), "up to 4 secrets"),
        ("network create --opt com.docker.network.driver.mtu=65536 large".into(), "to 65535"),
    ] {
        limited(lab, dir, &args).fails_with(&[expected]);
    }
}

fn large_plan(lab: &Lab, dir: &Path) {
    let file = "services: {a: {image: drover/whoami, deploy: {replicas: 1000000}}}";
    std::fs::write(dir.join("million.yaml"), file).expect("the directory is writable");

    limited(lab, dir, "stack plan -c million.yaml million")
        .prints(&["create service million_a", "placement is not forecast"]);
}

/// The directories together exceed the memory of the client. They are equal, so that the daemon gets one archive.
fn large_uploads(lab: &Lab, dir: &Path) {
    let mut mounts = Vec::new();
    for name in (0..14).map(|number| format!("upload{number}")) {
        std::fs::create_dir(dir.join(&name)).unwrap();
        std::fs::File::create(dir.join(&name).join("large")).unwrap().set_len(95_000_000).unwrap();
        mounts.push(format!(
            "{{type: bind, source: ./{name}, target: /{name}, read_only: true, bind: {{x-ship: true}}}}"
        ));
    }
    let mounts = mounts.join(", ");
    let file =
        format!("services: {{a: {{image: drover/whoami, deploy: {{replicas: 0}}, volumes: [{mounts}]}}}}");
    std::fs::write(dir.join("uploads.yaml"), file).unwrap();

    limited(lab, dir, "stack deploy --detach -c uploads.yaml uploads").prints(&["Uploading ./upload"]);
}

/// A stack above 2 MiB has no dry run, and its release is refused as a whole.
fn large_stack(lab: &Lab, dir: &Path) {
    let label = "x".repeat(450_000);
    let file = format!(
        "services:
  a: &large {{image: drover/whoami, deploy: {{replicas: 0, labels: {{large: {label}}}}}}}
  b: *large
  c: *large
  d: *large
  e: *large
  refused: {{image: drover/whoami, depends_on: [a, b, c, d, e], deploy: {{replicas: 1000001}}}}
"
    );
    std::fs::write(dir.join("large.yaml"), file).unwrap();

    limited(lab, dir, "stack deploy --detach -c large.yaml large").fails_with(&["may have 1000000"]);

    assert_eq!(lab.drover("m1", "stack services -q large").success().lines().count(), 0);
}
