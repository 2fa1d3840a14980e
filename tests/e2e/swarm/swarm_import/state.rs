//! Reading the directories of real managers.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::thread;

use serde_json::{Value, json};
use swarm_import::swarm_state::{Object, State};

use super::Swarm;
use crate::support::{eventually, tests_dir};

/// The fields whose zero value differs from their absence.
const NULLABLE: [&str; 6] = ["Replicas", "StopGracePeriod", "Delay", "Init", "Global", "GlobalJob"];

#[test]
fn managers_directories_have_the_state_of_the_api() {
    let swarm = Swarm::start("swarm-state", 3, 1);
    swarm.sh("m1", tests_dir().join("e2e/swarm/swarm_import/every_flag.sh").to_str().unwrap()).success();
    let state = wait_until_equal(&swarm, "m1", None);
    assert_eq!(named(&state.secrets, "binary").json["Spec"]["Data"], "AP8K");
    assert_eq!(named(&state.services, "api").registry_auth.as_deref(), Some("e30="));

    // Autolock makes a snapshot shortly before the end of the first log file.
    grow_log(&swarm, 62);
    swarm.docker("m1", "swarm update --autolock").success();
    let key = swarm.docker("m1", "swarm unlock-key -q").success();
    grow_log(&swarm, 2);
    wait_until_equal(&swarm, "m2", Some(&key));
    assert_eq!(log_files(&swarm.data_root("m2").join("swarm")).len(), 2);

    read_during_writes(&swarm, &key);
    wait_until_equal(&swarm, "m3", Some(&key));

    let key_file = swarm.lab.host_dir("m2").join("unlock-key");
    fs::write(&key_file, &key).unwrap();
    let unlock = format!("--unlock-key-file {}", key_file.display());
    swarm
        .sh("m1", "docker service rm $(docker service ls -q) && echo new | docker secret create latest -")
        .success();
    swarm.lab.drover("m2", &format!("swarm import prepare {unlock}")).success();
    swarm.lab.drover("m2", "secret ls").prints(&["latest"]);

    let plan = |flags: &str| swarm.lab.drover("m2", &format!("swarm import plan {flags}"));
    plan("").fails_with(&["autolock", "--unlock-key-file"]);
    plan(&format!("--from {}/swarm", swarm.data_root("w1").display())).fails_with(&["directory of a worker"]);
    read_copy(&swarm, &unlock);
    fs::write(&key_file, format!("SWMKEY-1-{}", "A".repeat(43))).unwrap();
    plan(&unlock).fails_with(&["the unlock key is wrong"]);
}

fn grow_log(swarm: &Swarm, megabytes: usize) {
    let write = "head -c 500000 /dev/zero | docker secret create large - && docker secret rm large";
    swarm.sh("m1", &format!("for _ in $(seq {megabytes}); do {write} || exit; done")).success();
}

/// Reads while dockerd appends entries, and replaces snapshots.
fn read_during_writes(swarm: &Swarm, key: &str) {
    swarm.docker("m1", "swarm update --snapshot-interval 7").success();
    let write = "for n in $(seq 40); do echo $n | docker config create c$n - || exit; done";
    thread::scope(|scope| {
        let writer = scope.spawn(|| swarm.sh("m1", write).success());
        let (mut count, mut is_last) = (0, false);
        while !is_last {
            is_last = writer.is_finished();
            let configs = swarm_import::swarm_state::read(&swarm.data_root("m1").join("swarm"), Some(key))
                .unwrap()
                .configs;
            assert!(configs.len() >= count);
            count = configs.len();
        }
        assert_eq!(count, 41);
    });
}

/// Reads the directory of a stopped manager, which stays unchanged, and then corrupts it.
fn read_copy(swarm: &Swarm, unlock: &str) {
    swarm.lab.run_lab("kill", &["m3"]).success();
    let copy = swarm.data_root("m3").join("swarm");
    let plan = || swarm.lab.drover("m2", &format!("swarm import plan {unlock} --from {}", copy.display()));
    let change_times = || swarm.sh("m2", &format!("find {} -printf '%p %C@\\n'", copy.display())).success();
    let log = File::options().write(true).open(log_files(&copy).into_iter().max().unwrap()).unwrap();
    log.lock().unwrap();
    let before = change_times();

    plan().success();
    assert_eq!(change_times(), before);

    log.write_all_at(b"damaged bytes", 1000).unwrap();
    plan().fails_with(&[".wal is corrupt", "another manager"]);
}

fn log_files(directory: &Path) -> Vec<PathBuf> {
    let files =
        fs::read_dir(directory.join("raft/wal-v3-encrypted")).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "wal")).collect()
}

fn named<'a>(objects: &'a [Object], name: &str) -> &'a Object {
    objects.iter().find(|object| object.name() == name).unwrap()
}

fn wait_until_equal(swarm: &Swarm, host: &str, key: Option<&str>) -> State {
    eventually(&format!("the directory of {host} has the state of the API"), || {
        let state = swarm_import::swarm_state::read(&swarm.data_root(host).join("swarm"), key).unwrap();
        let mut networks = state.networks.clone();
        networks.retain(|network| network.json["Labels"]["com.docker.swarm.predefined"].is_null());
        for (route, objects, paths) in [
            ("services", &state.services, "Version CreatedAt UpdatedAt Spec Endpoint UpdateStatus JobStatus"),
            (
                "tasks",
                &state.tasks,
                "Version ServiceID Slot Status DesiredState JobIteration Spec/ContainerSpec/Mounts",
            ),
            (
                "nodes",
                &state.nodes,
                "Version Spec Status/State Status/Addr Description/Hostname Description/Resources",
            ),
            (
                "networks",
                &networks,
                "Name Labels Scope Driver Options IPAM EnableIPv6 Internal Attachable Ingress",
            ),
            ("secrets", &state.secrets, "Version Spec/Name Spec/Labels Spec/Templating"),
            ("configs", &state.configs, "Version Spec"),
            (
                "swarm",
                &state.clusters,
                "Version Spec/Orchestration Spec/CAConfig Spec/EncryptionConfig DefaultAddrPool DataPathPort",
            ),
        ] {
            let list =
                swarm.sh("m1", &format!("curl -fsS --unix-socket /run/docker.sock http://localhost/{route}"));
            compare(objects, list.into_result()?.parse().unwrap(), paths)
                .map_err(|error| format!("{route}: {error}"))?;
        }
        Ok(state)
    })
    .0
}

fn compare(objects: &[Object], response: Value, paths: &str) -> Result<(), String> {
    let mut listed = response.as_array().cloned().unwrap_or(vec![response]);
    listed.retain(|json| json["Scope"] != "local");
    if listed.is_empty() || listed.len() != objects.len() {
        return Err(format!("{} are listed, but read were {objects:?}", listed.len()));
    }
    for object in objects {
        assert!(object.unknown.is_empty(), "{:?}", object.unknown);
        let expected = listed
            .iter()
            .find(|json| json["ID"] == object.id || json["Id"] == object.id)
            .ok_or("not listed")?;
        for path in paths.split(' ') {
            let [read, expected] =
                [&object.json, expected].map(|json| normalize(path, json.pointer(&format!("/{path}"))?));
            if read != expected {
                return Err(format!(
                    "{path} of {} is\n{} instead of\n{}",
                    object.name(),
                    json!(read),
                    json!(expected)
                ));
            }
        }
    }
    Ok(())
}

/// Removes the differences that Go does not see: zero values, and trailing zeros of times.
fn normalize(name: &str, json: &Value) -> Option<Value> {
    let json = match json {
        Value::Object(members) if !["Labels", "Options"].contains(&name) => {
            members.iter().filter_map(|(name, value)| Some((name, normalize(name, value)?))).collect()
        }
        Value::Array(list) => list.iter().map(|value| normalize("", value)).collect(),
        Value::String(time) if time.ends_with('Z') => time.trim_end_matches(['Z', '0', '.']).into(),
        _ => json.clone(),
    };
    let zeros = [json!(null), json!(0), json!(false), json!(""), json!([]), json!({})];
    (NULLABLE.contains(&name) || !zeros.contains(&json)).then_some(json)
}
