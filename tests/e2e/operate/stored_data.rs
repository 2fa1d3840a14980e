//! The data roots of `tests/stored`, which earlier releases have written, and data that requires a later release.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::{Client, CommandOutput, Lab, Service, eventually, tests_dir};

/// What the migration to format 6 changes.
const MIGRATED_FIELDS: [&str; 3] = ["/swarm.Version.Index:", "/swarm.UpdatedAt:", "/swarm.Format.Active:"];

/// Starts a lab whose manager has a stored data root, and the address of the host that wrote it. `change` runs before the
/// daemon starts. The workers are in no cluster.
fn open(test: &str, format: &Path, workers: u8, change: impl FnOnce(&Path)) -> Lab {
    let lab = Lab::start_with(test, 1, workers, &["--no-init"]);
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    let (root, archive) = (data_root(&lab), format.join("data-root.tar.gz"));
    fs::remove_dir_all(&root).unwrap();
    fs::create_dir(&root).unwrap();
    let (root_text, archive) = (root.display(), archive.display());
    let extract = format!("-C {root_text} --xattrs --xattrs-include=* --numeric-owner -xf {archive}");
    lab.run_program("m1", "tar", &extract).success();
    lab.run_program("m1", "ip", "address add 192.0.2.1/24 dev eth0").success();
    lab.run("m1", &[tests_dir().join("stored/mount-busybox.sh").to_str().unwrap()]).success();
    change(&root);
    lab.run_lab("start", &["m1"]).success();
    lab
}

fn data_root(lab: &Lab) -> PathBuf {
    lab.host_dir("m1").join("data")
}

fn stored(version: u32) -> PathBuf {
    tests_dir().join(format!("stored/format-{version}"))
}

fn get(lab: &Lab, url: &str) -> Value {
    let socket = lab.socket("m1");
    let request = format!("-sS --fail-with-body --unix-socket {} http://localhost{url}", socket.display());
    let body = lab.run_program("m1", "curl", &request).success();
    serde_json::from_str(&body.replace(data_root(lab).to_str().unwrap(), "DATA_ROOT")).unwrap()
}

/// Returns the fields of an object that change when its host starts again, possibly on another machine.
fn changing_fields(object: &Value) -> &'static [&'static str] {
    if object["ManagerStatus"].is_object() {
        &["Version", "UpdatedAt", "Description"]
    } else if object["Status"]["State"] == "running" {
        &["Version", "UpdatedAt", "Status", "DesiredState"]
    } else if object["WaitingFor"].is_array() {
        // The status of the active format depends on the binary.
        &["Supported", "WaitingFor"]
    } else if object["Scope"] == "swarm" || object["DriverState"].is_object() {
        // An overlay network, or its copy in a task: the new task gets an address.
        &["Version", "UpdatedAt", "Containers"]
    } else {
        &[]
    }
}

/// Lists the reported values that are different now. A later release may report more.
fn compare(path: &str, reported: &Value, current: &Value, differences: &mut Vec<String>) {
    match reported {
        Value::Object(fields) => {
            for (name, value) in fields {
                if !changing_fields(reported).contains(&name.as_str()) {
                    compare(&format!("{path}.{name}"), value, &current[name], differences);
                }
            }
        }
        Value::Array(objects) if objects.first().is_some_and(|object| object["ID"].is_string()) => {
            let all = current.as_array().unwrap();
            for object in objects {
                let same = all.iter().find(|other| other["ID"] == object["ID"]).unwrap_or(&Value::Null);
                compare(&format!("{path}[{}]", object["ID"]), object, same, differences);
            }
            // Only the task that was running is replaced.
            if all.len() != objects.len() && !path.ends_with("/tasks") {
                differences.push(format!("{path}: {} objects, now {}", objects.len(), all.len()));
            }
        }
        Value::Array(items) if current.as_array().is_some_and(|other| other.len() == items.len()) => {
            for (index, item) in items.iter().enumerate() {
                compare(&format!("{path}[{index}]"), item, &current[index], differences);
            }
        }
        _ if reported == current => {}
        // These formats have stored an omitted setting as its default.
        _ if path.ends_with(".UpdateConfig.FailureAction") && reported == "pause" && current.is_null() => {}
        _ => differences.push(format!("{path}: {reported}, now {current}")),
    }
}

fn opens_with_all_objects(version: u32) -> Lab {
    variant_opens_with_all_objects(version, "")
}

/// `suffix` is the end of the name of the directory.
fn variant_opens_with_all_objects(version: u32, suffix: &str) -> Lab {
    let directory = tests_dir().join(format!("stored/format-{version}{suffix}"));
    let lab = open(&format!("stored{version}{suffix}"), &directory, 0, |_| ());
    let task = ["drover", "ps", "--quiet", "--filter", "name=web.1"];
    let (container, _) = eventually("the task is replaced", || {
        Some(lab.run("m1", &task).into_result()?).filter(|id| !id.is_empty()).ok_or("no container".into())
    });
    Service::named(&lab, "m1", "web").wait_until_running(1);

    let reported: Value =
        serde_json::from_slice(&fs::read(directory.join("reported.json")).unwrap()).unwrap();
    let mut differences = Vec::new();
    for (url, value) in reported.as_object().unwrap() {
        compare(url, value, &get(&lab, url), &mut differences);
    }

    if version < 6 {
        differences.retain(|line| !MIGRATED_FIELDS.iter().any(|field| line.contains(field)));
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    let files = "/greeting /run/secrets/password /settings /files/file";
    assert_eq!(
        lab.drover("m1", &format!("exec {container} /busybox cat {files}")).success(),
        "from the image\nfrom the secret\nfrom the config\nfrom the volume"
    );
    eventually("the volume is bound", || {
        let list = lab.drover("m1", "volume ls --all-nodes").success();
        if ["files", "bound", "web.1"].iter().all(|word| list.contains(word)) { Ok(()) } else { Err(list) }
    });
    assert_eq!(lab.drover("m1", "logs stopped").success(), "from the log");
    assert_eq!(
        lab.drover("m1", "start --attach stopped").success(),
        "from the image\nfrom the layer\nfrom the volume"
    );
    lab.drover("m1", "start --attach created").success();
    let log = fs::read_to_string(lab.host_dir("m1").join("daemon.log")).unwrap();
    // From version 5, the data names a backup target, whose directory is not stored.
    let is_expected = |line: &str| version >= 5 && line.contains("a backup has failed");
    let is_error = |line: &str| line.contains(" ERROR ") && !is_expected(line);
    assert!(!log.lines().any(is_error) && !log.contains("damaged"), "{log}");
    lab
}

#[test]
fn data_of_format_1_opens_with_all_objects() {
    opens_with_all_objects(1);
}

#[test]
fn data_of_format_2_opens_with_all_objects() {
    let lab = opens_with_all_objects(2);

    lab.drover("m1", "rmi localhost:5000/stored/tiny:1").success();
    lab.drover("m1", "pull localhost:5000/stored/tiny:1").success();
}

#[test]
fn data_of_format_3_opens_with_all_objects() {
    let lab = opens_with_all_objects(3);

    let request = "-sSk --noproxy * --connect-to ::127.0.0.1: --write-out %{certs} https://shop.test/none";
    eventually("the certificate is served", || {
        let text = lab.run_program("m1", "curl", request).into_result()?;
        if text.contains("Pebble Intermediate") { Ok(()) } else { Err(text) }
    });
}

#[test]
fn data_of_format_4_opens_with_all_objects_and_is_converted() {
    let lab = opens_with_all_objects(4);
    let client = Client { lab: &lab, host: "m1", program: "drover" };

    // The node that is down delays the rise, but not the migration.
    client.run("info").prints(&["Active: 6", "w1 (format version 4, down)"]);
    client.wait_for_output("image ls --cluster", "stored/tiny");
    client.run("node rm w1").success();

    client.wait_for_output("info", "Active: 7");
}

#[test]
fn data_of_format_5_opens_with_all_objects() {
    let lab = opens_with_all_objects(5);

    lab.drover("m1", "backup target show").prints(&["/run/backups"]);
    lab.drover("m1", "stack rollback shop").success();
    lab.drover("m1", "service inspect shop_api --format '{{json .Spec}}'").prints(&["VERSION=1"]);
    lab.drover("m1", "node rm w1").success();
    Client { lab: &lab, host: "m1", program: "drover" }.wait_for_output("info", "Active: 7");
}

#[test]
fn data_of_format_6_opens_with_all_objects_and_is_protected() {
    for suffix in ["", "-preset"] {
        let lab = variant_opens_with_all_objects(6, suffix);
        let client = Client { lab: &lab, host: "m1", program: "drover" };
        // Fails when format version 8 begins: version 7 is then released, and needs a data root and a test of its own.
        client.run("--version").prints(&["format 7)"]);

        client.run("node rm w1").success();

        client.wait_for_output("info", "Active: 7");
        assert!(!get(&lab, "/swarm").to_string().contains("drover.refuse_risks"));
        client.run("service scale --detach db=2").fails_with(&["risk two-writers"]);
        client.run("service scale db=1").success();
        assert_eq!(client.run("exec db.1 /busybox cat /tables/PG_VERSION").success(), "17");
    }
}

#[test]
fn data_that_requires_a_later_release_is_refused_and_kept() {
    const LATER: &str = "requires format version 99";
    const RECORDS: &str = "swarm/place.json engine/*.json containers/*/container.json networks/*.json \
                           volumes/*/volume.json images/layers/*/layer.json";
    let run_in = |root: &Path, script: &str| {
        let mut shell = Command::new("sh");
        CommandOutput::run(shell.args(["-c", script]).current_dir(root)).success()
    };
    let (mut records, mut before) = (String::new(), String::new());
    let lab = open("later", &stored(2), 0, |root| {
        records = run_in(root, &format!("echo {RECORDS}"));
        run_in(root, &format!(r#"sed -i '1s/^{{/{{"format_version":99,/' {records}"#));
        before = run_in(root, &format!("sha256sum {records} swarm/raft/*"));
    });
    let root = data_root(&lab);

    lab.drover("m1", "info").prints(&[LATER]);
    lab.drover("m1", "swarm init --force-new-cluster --advertise-addr 192.0.2.1").fails_with(&[LATER]);
    lab.drover("m1", "start stopped").fails_with(&[LATER]);
    lab.drover("m1", "volume inspect files").prints(&[LATER]);
    lab.drover("m1", "network inspect bridge-net").fails_with(&["bridge-net"]);
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    fs::write(root.join("format-version"), "99\n").unwrap();
    lab.drover("m1", &format!("daemon --validate --data-root {}", root.display())).fails_with(&[LATER]);
    // Its result says nothing: the socket of the API outlives the daemon.
    lab.run_lab("start", &["m1"]);

    eventually("the daemon has refused the data root", || {
        let log = fs::read_to_string(lab.host_dir("m1").join("daemon.log")).unwrap();
        let is_refusal = |line: &str| line.contains("open the data root") && line.contains(LATER);
        if log.lines().any(is_refusal) && lab.daemon_pid("m1").is_none() { Ok(()) } else { Err(log) }
    });
    assert_eq!(run_in(&root, &format!("sha256sum {records} swarm/raft/*")), before);
}
