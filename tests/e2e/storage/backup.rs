//! Backups of a running cluster, and their restore on a new host.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::time::Instant;

use serde_json::{Value, json};

use crate::support::{Client, Lab, PYTHON, Service, eventually, fetch_from_replicas, format_duration};

/// The lists of all objects that a restore leaves as they are.
const LISTS: [&str; 5] = [
    "/services",
    "/secrets",
    "/configs",
    "/drover/users",
    "/networks?filters=%7B%22scope%22%3A%5B%22swarm%22%5D%7D",
];

/// Sends a request to the Engine API of a host, which is much faster than a command.
fn request(lab: &Lab, host: &str, method: &str, path: &str, body: &Value) -> Value {
    let mut stream = UnixStream::connect(lab.socket(host)).unwrap();
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let headers = format!("Host: drover\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.0 20"), "{method} {path}: {response}");
    serde_json::from_str(body).unwrap()
}

fn get(lab: &Lab, host: &str, path: &str) -> Value {
    request(lab, host, "GET", path, &Value::Null)
}

/// Returns the objects of a list by their ids or names.
fn list(lab: &Lab, host: &str, path: &str) -> BTreeMap<String, Value> {
    let Value::Array(objects) = get(lab, host, path) else { panic!("{path} is not a list") };
    let key = |object: &Value| {
        ["ID", "Id", "Name"].iter().find_map(|field| object[field].as_str()).unwrap().to_owned()
    };
    objects.into_iter().map(|object| (key(&object), object)).collect()
}

/// Returns the path of a file that all hosts can use.
fn path(lab: &Lab, name: &str) -> String {
    lab.host_dir("m1").join(name).display().to_string()
}

/// Makes a backup, and returns the arguments of a command that opens it.
fn back_up(lab: &Lab, host: &str) -> String {
    let (file, passphrase) = (path(lab, "cluster.backup"), path(lab, "passphrase"));
    fs::write(&passphrase, "correct horse\n").unwrap();
    let arguments = format!("{file} --passphrase-file {passphrase}");
    lab.drover(host, &format!("swarm backup {arguments}")).prints(&["verified"]);
    arguments
}

fn push_image(lab: &Lab, host: &str) {
    Client { lab, host, program: "drover" }.load("busybox");
    lab.sh(host, "drover tag busybox localhost:5000/shop:1 && drover push localhost:5000/shop:1").success();
}

fn join(lab: &Lab, host: &str, role: &str, manager: &str) {
    let token = lab.drover(manager, &format!("swarm join-token -q {role}")).success();
    lab.drover(host, &format!("swarm join --token {token} {}", lab.address(manager))).success();
}

fn init(lab: &Lab, host: &str, flags: &str) -> String {
    lab.drover(host, &format!("swarm init --advertise-addr {} {flags}", lab.address(host))).success()
}

#[test]
fn objects_of_each_kind_are_restored() {
    check_restore(10);
}

#[test]
fn thousand_services_and_all_other_objects_are_restored() {
    check_restore(1000);
}

fn check_restore(services: usize) {
    let lab = Lab::start_with(&format!("restore-{services}"), 2, 0, &["--no-init"]);
    init(&lab, "m1", "--default-addr-pool 10.64.0.0/10 --task-history-limit 3");
    create_objects(&lab, services);
    let before = LISTS.map(|path| list(&lab, "m1", path));
    let (tasks, nodes) = (list(&lab, "m1", "/tasks"), list(&lab, "m1", "/nodes"));
    let cluster = get(&lab, "m1", "/swarm");
    lab.drover("m1", "registry login -u ci -p secret --stack shop localhost:5000").success();
    let logins = get(&lab, "m1", "/drover/registry/logins");
    let backup = back_up(&lab, "m1");
    lab.run_lab("kill", &["m1"]).success();

    let start = Instant::now();
    let output = init(&lab, "m2", &format!("--restore {backup}"));
    println!("{services} services were restored in {}", format_duration(start.elapsed()));

    assert!(output.contains(&format!("Services:     {services}")), "{output}");
    assert_eq!((before[0].len(), tasks.len()), (services, services));
    for (path, before) in LISTS.iter().zip(&before) {
        assert_same(path, before, &list(&lab, "m2", path), &[]);
    }
    // The scheduler says again why they are pending.
    assert_same(
        "/tasks",
        &tasks,
        &list(&lab, "m2", "/tasks"),
        &["/Version", "/UpdatedAt", "/Status/Err", "/Status/Timestamp"],
    );
    assert_eq!(get(&lab, "m2", "/drover/registry/logins"), logins);
    let mut restored_nodes = list(&lab, "m2", "/nodes");
    restored_nodes.retain(|_, node| node["Description"]["Hostname"] != "m2");
    let roles = ["/Version", "/UpdatedAt", "/Status", "/ManagerStatus", "/Spec/Role", "/Description/Tunnel"];
    assert_same("/nodes", &nodes, &restored_nodes, &roles);
    eventually("the nodes have confirmed their tunnels again", || {
        let encryption = get(&lab, "m2", "/swarm")["DataPathEncryption"].clone();
        if encryption["State"] == "enabled" { Ok(()) } else { Err(encryption.to_string()) }
    });
    let only = |cluster| BTreeMap::from([(String::new(), cluster)]);
    assert_same("/swarm", &only(cluster), &only(get(&lab, "m2", "/swarm")), &["/Version", "/UpdatedAt"]);
    lab.sh("m2", "curl -sSf http://localhost:5000/v2/shop/tags/list").prints(&[r#""tags":["1"]"#]);
    restored_manager_restarts_and_accepts_another(&lab, &before[0]);
}

/// Creates objects of each kind. Each service has a task, which no node can run.
fn create_objects(lab: &Lab, services: usize) {
    push_image(lab, "m1");
    lab.drover("m1", &format!("user create ci --role deploy --stack shop --output {}", path(lab, "ci")))
        .success();
    lab.drover("m1", "node update --label-add rack=a m1").success();
    let network = lab.drover("m1", "network create --driver overlay --subnet 10.9.0.0/20 back").success();
    let [secret, config] = ["secret", "config"]
        .map(|kind| lab.sh("m1", &format!("echo content | drover {kind} create key -")).success());
    let service = |number: usize| {
        let file = |name| json!({"Name": name, "UID": "0", "GID": "0", "Mode": 0o400});
        json!({
            "Name": format!("service-{number}"),
            "Labels": {"com.docker.stack.namespace": format!("stack-{}", number % 10)},
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": "drover/whoami",
                    "Env": [format!("NUMBER={number}")],
                    "Secrets": [{"SecretID": secret, "SecretName": "key", "File": file("secret")}],
                    "Configs": [{"ConfigID": config, "ConfigName": "key", "File": file("config")}],
                },
                "Networks": [{"Target": network}],
                "Placement": {"Constraints": ["node.labels.rack==none"]},
            },
            "EndpointSpec": {"Ports": if number < 10 { json!([{"TargetPort": 8080}]) } else { json!([]) }},
        })
    };
    std::thread::scope(|scope| {
        for first in 0..10 {
            let numbers = (first..services).step_by(10);
            let create = |number| drop(request(lab, "m1", "POST", "/services/create", &service(number)));
            scope.spawn(move || numbers.for_each(create));
        }
    });
    lab.drover("m1", "service update --detach --label-add previous=spec service-7").success();
    eventually("all services are planned", || {
        let tasks = list(lab, "m1", "/tasks");
        let planned = tasks.values().filter(|task| task["Status"]["Err"].is_string()).count();
        if planned == services { Ok(()) } else { Err(format!("{planned} tasks")) }
    });
}

/// Compares all fields of all objects, except for those at some JSON pointers.
fn assert_same(
    kind: &str,
    before: &BTreeMap<String, Value>,
    after: &BTreeMap<String, Value>,
    except: &[&str],
) {
    let comparable = |object: &Value| {
        let mut object = object.clone();
        for (parent, field) in except.iter().filter_map(|pointer| pointer.rsplit_once('/')) {
            object.pointer_mut(parent).unwrap().as_object_mut().unwrap().remove(field);
        }
        object
    };
    assert!(!before.is_empty(), "{kind}");
    assert!(before.keys().eq(after.keys()), "{kind}: {} objects before, {} after", before.len(), after.len());
    for (id, object) in before {
        assert_eq!(comparable(&after[id]), comparable(object), "{kind} {id}");
    }
}

fn restored_manager_restarts_and_accepts_another(lab: &Lab, services: &BTreeMap<String, Value>) {
    lab.write("m2", "new").unwrap();
    lab.run_lab("kill", &["--daemon", "m2"]).success();
    lab.run_lab("start", &["m1", "m2"]).success();
    lab.drover("m1", "swarm leave --force").success();
    eventually("the manager runs", || lab.leader("m2"));

    join(lab, "m1", "manager", "m2");

    lab.drover("m1", "service rm new").success();
    assert_same("/services", services, &list(lab, "m1", "/services"), &[]);
}

#[test]
fn tasks_and_nodes_continue_after_a_restore() {
    let lab = Lab::start_with("restore-nodes", 2, 1, &["--no-init"]);
    init(&lab, "m1", "");
    push_image(&lab, "m1");
    let web = Service::create(&lab, "m1", "web", "--replicas 2 --publish 8080:8080 drover/whoami");
    let db = Service::create(&lab, "m1", "db", "--mount source=data,target=/data drover/whoami");
    lab.sh("m1", "echo hidden | drover secret create key -").success();
    let reader =
        Service::create(&lab, "m1", "reader", "--secret key --init localhost:5000/shop:1 sleep 1000");
    for (service, count) in [(&web, 2), (&db, 1), (&reader, 1)] {
        service.wait_until_running(count);
    }
    join(&lab, "w1", "worker", "m1");
    let on_worker = Service::create(&lab, "m1", "on-worker", "--constraint node.hostname==w1 drover/whoami");
    on_worker.wait_until_running(1);
    lab.drover("m1", "swarm update --autolock=true").success();
    let unlock_key = lab.drover("m1", "swarm unlock-key -q").success();
    let backup = back_up(&lab, "m1");
    lab.write("m1", "after-the-backup").unwrap();
    lab.run_lab("kill", &["m1"]).success();

    let output = init(&lab, "m2", &format!("--restore {backup}"));

    assert!(output.contains(&unlock_key), "{output}");
    let (web, db, reader) = (web.on_host("m2"), db.on_host("m2"), reader.on_host("m2"));
    web.wait_until("they run on the new host", |tasks| {
        tasks.iter().filter(|task| task.is_running() && task.node == "m2").count() == 2
    });
    eventually("the published port answers", || fetch_from_replicas(lab.address("m2"), 8080, 2));
    db.wait_for_error("missing volume");
    lab.sh("m2", "tar -c -C /etc hostname | drover volume import data").success();
    lab.drover("m2", "node rm m1").fails_with(&["volume data has the data of db.1", "--force"]);
    lab.drover("m2", "volume bind data m2").fails_with(&["db.1 in volume data on node m1 is left behind"]);
    lab.drover("m2", "volume bind data m2 --force").success();
    db.wait_until("it runs on the new host", |tasks| {
        tasks.iter().any(|task| task.is_running() && task.node == "m2")
    });
    push_image(&lab, "m2");
    reader.wait_until("it runs on the new host", |tasks| {
        tasks.iter().any(|task| task.is_running() && task.node == "m2")
    });
    assert_eq!(lab.drover("m2", "exec reader.1 cat /run/secrets/key").success(), "hidden");
    let is_confined = || lab.sh("m2", "nft list table ip drover").success().contains("confinement_forward");
    assert!(is_confined());
    lab.drover("m2", "backup resume").success();
    eventually("the confinement ends", || if is_confined() { Err("confined".to_owned()) } else { Ok(()) });
    worker_reconnects_at_the_former_address(&lab);
    on_worker.on_host("m2").wait_until_running(1);
    former_manager_stays_out_until_it_joins_again(&lab, &unlock_key);
    lab.run_lab("kill", &["--daemon", "m2"]).success();
    lab.run_lab("start", &["m2"]).success();
    lab.drover("m2", "node ls").fails_with(&["needs to be unlocked"]);
    lab.sh("m2", &format!("echo {unlock_key} | drover swarm unlock")).success();
    wait_for_status(&lab, "w1", "Ready");
}

fn wait_for_status(lab: &Lab, host: &str, expected: &str) {
    eventually(&format!("{host} is {expected}"), || {
        let nodes = lab.nodes("m2")?;
        if nodes.get(host).is_some_and(|node| node.0 == expected) {
            Ok(())
        } else {
            Err(format!("{nodes:?}"))
        }
    });
}

fn worker_reconnects_at_the_former_address(lab: &Lab) {
    wait_for_status(lab, "w1", "Down");
    let former = format!("{}/32 dev eth0", lab.address("m1"));

    lab.sh("m2", &format!("ip address add {former}")).success();
    // The neighbour cache of the worker would take up to a minute.
    lab.sh("w1", "ip neighbour flush dev eth0").success();

    wait_for_status(lab, "w1", "Ready");
    lab.sh("m2", &format!("ip address del {former}")).success();
}

fn former_manager_stays_out_until_it_joins_again(lab: &Lab, unlock_key: &str) {
    // Otherwise the worker trusts both clusters.
    lab.drover("m2", "node rm m1").success();
    lab.drover("m2", "swarm ca --rotate --quiet").success();
    lab.run_lab("start", &["m1"]).success();
    lab.sh("m1", &format!("echo {unlock_key} | drover swarm unlock")).success();

    eventually("the former cluster works", || lab.write("m1", "in-the-former-cluster"));
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.run_lab("start", &["w1"]).success();

    Service::create(lab, "m2", "later", "--constraint node.hostname==w1 drover/whoami").wait_until_running(1);
    let services = lab.drover("m2", "service ls --format {{.Name}}").success();
    assert_eq!(services.lines().collect::<Vec<_>>(), ["db", "later", "on-worker", "reader", "web"]);
    lab.drover("m1", "swarm leave --force").success();
    join(lab, "m1", "worker", "m2");
    wait_for_status(lab, "m1", "Ready");
}

/// The restored manager has the address of a lost one, so that the manager that is left calls it.
#[test]
fn former_manager_is_refused_and_keeps_its_log() {
    let lab = Lab::start_for_faults("restore-former", 2, 0);
    let backup = back_up(&lab, "m2");
    lab.write("m1", "after-the-backup").unwrap();
    lab.run_lab("kill", &["m1"]).success();
    fs::remove_dir_all(lab.host_dir("m1").join("data/swarm")).unwrap();
    lab.run_lab("start", &["m1"]).success();

    init(&lab, "m1", &format!("--restore {backup}"));

    eventually("the former manager is told what to do", || {
        let log = fs::read_to_string(lab.host_dir("m2").join("daemon.log")).unwrap();
        log.contains("was removed from the cluster: run `swarm leave --force`").then_some(()).ok_or(log)
    });
    lab.write("m1", "restored").unwrap();
    assert_eq!(lab.drover("m1", "service ls --format {{.Name}}").success(), "restored");
    assert_eq!(lab.nodes("m1").unwrap()["m2"], ("Down".into(), String::new()));
    lab.drover("m2", "swarm init --force-new-cluster").success();
    assert_eq!(lab.drover("m2", "service ls --format {{.Name}}").success(), "after-the-backup");
}

#[test]
fn bad_input_is_named_and_changes_nothing() {
    let lab = Lab::start_with("backup-input", 2, 0, &["--no-init"]);
    let sh = |host, line: &str| lab.sh(host, &format!("cd {} && {line}", path(&lab, "")));
    sh("m1", "echo secret | drover swarm backup a").fails_with(&["not a swarm manager"]);
    init(&lab, "m1", "");
    sh("m1", r"printf '\357\273\277secret\r\n' > windows && drover swarm backup - --passphrase-file windows > piped").success();
    sh("m1", "echo secret | drover swarm backup good").prints(&["Nodes:        1"]);
    assert_eq!(fs::metadata(path(&lab, "good")).unwrap().permissions().mode() & 0o777, 0o600);
    let verify = "printf secret | DROVER_HOST=unix:///nonexistent drover swarm verify-backup piped --format {{.Networks}}";
    assert_eq!(sh("m2", verify).success(), "1");
    lab.drover("m1", "audit").prints(&["swarm backup"]);
    passphrases_are_typed_twice(&lab);

    for (line, expected) in [
        ("drover swarm backup a < /dev/null", "the passphrase is empty"),
        ("drover swarm backup a --passphrase-file none", "read the passphrase file none: No such file"),
        ("drover swarm backup windows --passphrase-file windows", "is not a backup, so it is not replaced"),
        ("drover swarm backup none/a --passphrase-file windows", "open the directory none"),
        ("drover swarm init --restore good --passphrase-file windows", "already part of a swarm"),
    ] {
        sh("m1", line).fails_with(&[expected]);
    }
    sh("m1", "head -c 900 good > short && cp good damaged && printf 12345678 | dd of=damaged bs=1 seek=900 conv=notrunc").success();
    for (arguments, expected) in [
        ("good --passphrase-file /etc/hostname", "the passphrase is wrong"),
        ("short", "truncated after 900 of"),
        ("damaged", "the backup is damaged"),
        ("windows", "not a backup made by"),
        ("none", "open none: No such file"),
        ("-", "use --passphrase-file"),
        ("good --autolock", "cannot be used with"),
        ("good --force-new-cluster", "cannot be used with"),
        ("good --advertise-addr 192.0.2.1", "not an address of this host"),
        // The port of the metrics.
        ("good --listen-addr 0.0.0.0:9323 --advertise-addr eth0", "address already in use"),
    ] {
        sh("m2", &format!("echo secret | drover swarm init --restore {arguments}")).fails_with(&[expected]);
        assert!(!lab.host_dir("m2").join("data/swarm").exists(), "{arguments}");
    }
    let state = lab.host_dir("m2").join("data/swarm").display().to_string();
    sh("m2", &format!("mkdir {state} && mount -t tmpfs -o size=64k tmpfs {state}")).success();
    sh("m2", "echo secret | drover swarm init --restore good")
        .fails_with(&["nothing was restored", "no space left"]);
    assert_eq!(sh("m2", &format!("ls -A {state} && umount {state}")).success(), "");
    sh("m2", "drover swarm init --passphrase-file windows").fails_with(&["--restore"]);
    sh("m2", "drover swarm init --restore - --passphrase-file windows --availability drain < piped")
        .success();
    lab.drover("m2", "node inspect --format {{.Spec.Availability}} self").prints(&["drain"]);
}

fn passphrases_are_typed_twice(lab: &Lab) {
    const TYPIST: &str = "
import os, pty, sys
child, terminal = pty.fork()
if child == 0:
    os.execvp('drover', ['drover', 'swarm', 'backup', sys.argv[1]])
screen = b''
for count, answer in enumerate(sys.argv[2:], 1):
    while screen.count(b'assphrase: ') < count:
        screen += os.read(terminal, 4096)
    os.write(terminal, answer.encode() + b'\\n')
try:
    while chunk := os.read(terminal, 4096):
        screen += chunk
except OSError:
    pass
print(screen.decode())
";
    let file = path(lab, "typed");

    lab.run("m1", &[PYTHON, "-c", TYPIST, &file, "sesame", "sesam"]).prints(&["the passphrases differ"]);
    assert!(!fs::exists(&file).unwrap());
    let screen = lab.run("m1", &[PYTHON, "-c", TYPIST, &file, "sesame", "sesame"]).prints(&["verified"]);

    assert!(!screen.contains("sesame"), "{screen}");
    lab.sh("m1", &format!("echo sesame | drover swarm verify-backup {file}")).success();
}
