//! Tests that kill a process while it changes volumes.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use volume::{ImportMode, ImportOptions, VolumeId, Volumes};

use crate::support::{Host, archive, create, files};

/// The variable with the directory of a host, with which the test is the process that is killed.
const HOST_VARIABLE: &str = "VOLUME_TEST_HOST";
const ID: VolumeId = VolumeId::from_bits(7);

/// Imports, merges and removes a volume, and prints a line after each round.
fn change_until_killed(host: &Path) {
    let volumes = Volumes::open(&host.join("volumes")).unwrap();
    let [first, second] = ["first.tar", "second.tar"].map(|name| fs::read(host.join(name)).unwrap());
    let labels = [("tier".to_owned(), "db".to_owned())].into();
    let options = ImportOptions { labels, id: Some(ID), ..ImportOptions::default() };
    let deadline = Instant::now() + Duration::from_secs(60);
    while Instant::now() < deadline {
        volumes.import("data", options.clone(), &*first).unwrap();
        volumes.import("data", ImportMode::Merge.into(), &*second).unwrap();
        volumes.remove("data").unwrap();
        println!("round");
    }
}

#[test]
fn killed_process_leaves_a_complete_volume_or_none() {
    if let Some(host) = env::var_os(HOST_VARIABLE) {
        return change_until_killed(Path::new(&host));
    }
    let host = Host::new();
    fs::write(host.path("first.tar"), archive("a=1 dir/b=1")).unwrap();
    fs::write(host.path("second.tar"), archive("a=2 dir/c=2")).unwrap();

    for step in 0..60 {
        let mut child = Command::new(env::current_exe().unwrap())
            .args(["--exact", "crashes::killed_process_leaves_a_complete_volume_or_none", "--nocapture"])
            .env(HOST_VARIABLE, host.path(""))
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().ends_with("round")));
        // The pause selects the step; the assertions hold for any.
        thread::sleep(Duration::from_micros(step * 70));
        child.kill().unwrap();
        child.wait().unwrap();

        let volumes = host.open();
        assert_eq!(host.temporary_directories(), [""; 0]);
        let Some(files) = files(&volumes, "data") else { continue };
        let volume = volumes.get("data").unwrap();
        assert!(matches!(files.as_str(), "a=1 dir/b=1" | "a=2 dir/b=1 dir/c=2"), "{files}");
        assert_eq!((volume.id, volume.labels["tier"].as_str()), (Some(ID), "db"));
        assert_eq!(volumes.inventory().borrow().removed, []);
        volumes.remove("data").unwrap();
    }
}

#[test]
fn removal_that_was_interrupted_at_any_step_leaves_a_tombstone() {
    for steps in 1..=4 {
        let host = Host::new();
        let id = create(&host.open(), "data", "a=1").id.unwrap();
        let trash = host.path("volumes/.trash-data");
        let removal: [&dyn Fn() -> std::io::Result<()>; 4] = [
            &|| fs::rename(host.path("volumes/data"), &trash),
            &|| fs::remove_dir_all(trash.join("_data")),
            &|| fs::write(host.path("volumes/.removed"), format!("{id}\n")),
            &|| fs::remove_file(trash.join("id")),
        ];
        removal[..steps].iter().for_each(|step| step().unwrap());

        for _start in 0..2 {
            let inventory = host.open().inventory().borrow().clone();
            assert_eq!((inventory.volumes, inventory.removed), (Vec::new(), vec![id]), "{steps}");
        }
        assert_eq!(host.temporary_directories(), [""; 0]);
    }
}
