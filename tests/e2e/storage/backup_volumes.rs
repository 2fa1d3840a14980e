//! Backups of volumes in a target, their failures, and `volume restore`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::support::{Client, CommandOutput, Lab, S3Target, Service, eventually};

const IDLE: &str = "--no-resolve-image --stop-signal KILL --restart-delay 100ms busybox sleep 9999";
const WRITE: &str = "echo first >file; chown 33:34 file; chmod 640 file; ln file hard; ln -s file soft";
const READ: &str = r#"stat -c "%u:%g %a %h" file; readlink soft; cat hard"#;
const FIRST_CONTENT: &str = "33:34 640 2\nfile\nfirst";

#[test]
fn volume_is_restored_and_its_backups_survive_failures() {
    let lab = &Lab::start("backup-volumes", 1, 1);
    start_service(lab);
    let mut target = S3Target::start(lab, "m1");
    full_target_keeps_its_backups(lab, &target);
    lab.drover("m1", &format!("backup target set {} --keep 100", target.arguments())).success();
    back_up(lab).prints(&["Saved data on m1"]);
    let first = lab.backup_ids("data").remove(0);

    unchanged_volume_is_not_uploaded(lab, &target);
    restic_checks_and_restores(lab, &target);
    restore_on_another_node_keeps_the_former_copy(lab);
    export_on_a_worker_follows_max_pause(lab);
    failures_are_explained_and_add_no_backup(lab, &mut target);
    container_is_thawed_when_the_daemon_dies(lab);
    only_a_successful_dump_is_restored(lab);
    damaged_pack_is_reported(lab, &target);
    backups_of_a_removed_volume_are_deleted(lab, &target);

    assert_has_first_content(lab, &first, "after-failures");
}

#[test]
fn backups_continue_after_a_full_target_and_a_lost_pack() {
    let lab = &Lab::start("backup-repair", 1, 1);
    start_service(lab);
    let dir = format!("{}/target", lab.host_dir("m1").display());
    fs::write(format!("{dir}.key"), "the passphrase of the test").unwrap();
    lab.sh("m1", &format!("mkdir {dir} && mount -t tmpfs -o size=48m tmpfs {dir}")).success();
    let set = format!("backup target set {dir} --passphrase-file {dir}.key --keep");
    lab.drover("m1", &format!("{set} 100")).success();
    let write = "head -c 1000000 /dev/urandom >large; md5sum large";
    in_task(lab, "app", write);
    back_up(lab).success();
    backdate_backups(lab, &dir);
    in_task(lab, "app", "rm large");
    back_up(lab).success();
    lab.sh("m1", &format!("head -c 49M /dev/zero >{dir}/filler; truncate -s -500K {dir}/filler")).success();
    let checksum = in_task(lab, "app", write);
    back_up(lab).fails_with(&["the backup target is full"]);

    lab.drover("m1", &format!("{set} 1")).success();
    eventually("the expired backup makes room", || back_up(lab).into_result());

    let lose_pack = format!("rm {dir}/filler; find {dir}/volumes -type f -size +400k -print -delete");
    lab.sh("m1", &lose_pack).prints(&["/data/"]);
    eventually("a backup repairs the repository", || back_up(lab).into_result());

    lab.drover("m1", "volume restore data --node m1 --as repaired").success();
    assert_eq!(in_volume(lab, "repaired", "md5sum large"), checksum);
    lab.drover("m1", "backup verify").success();
    failed_load_names_its_copy(lab);
}

/// Replaces each manifest by one of the year 2020, since recent backups never expire.
fn backdate_backups(lab: &Lab, dir: &str) {
    let restic = format!("restic --no-cache --no-lock -r {dir}/cluster -p {dir}.key");
    let listing = lab.sh("m1", &format!("{restic} snapshots --json --tag manifest.json")).success();
    for snapshot in serde_json::from_str::<Vec<serde_json::Value>>(&listing).unwrap() {
        let id = snapshot["id"].as_str().unwrap();
        let script = format!(
            r#"{restic} dump {id} /manifest.json | sed 's/"Instant":"..../"Instant":"2020/' |
            {restic} backup --stdin --stdin-filename manifest.json --tag manifest.json && rm {dir}/cluster/snapshots/{id}"#
        );
        lab.sh("m1", &script).success();
    }
}

fn failed_load_names_its_copy(lab: &Lab) {
    let labels = "--label-add drover.backup.command=date --label-add drover.backup.restore_command=false";
    lab.drover("m1", &format!("service update --detach {labels} app")).success();
    back_up(lab).success();

    lab.drover("m1", "volume restore data")
        .fails_with(&["copy of volume data stays on node m1 as data.copy-"]);
}

/// Starts a service with a volume on `m1`, and gives `w1` a small disk for volumes.
fn start_service(lab: &Lab) {
    lab.drover("m1", "swarm update --dispatcher-heartbeat 10s").success();
    lab.sh("w1", &format!("mount -t tmpfs -o size=64m,mode=711 tmpfs {}", small_disk(lab))).success();
    for host in lab.hosts() {
        Client { lab, host, program: "drover" }.load("busybox");
    }
    lab.drover("m1", "node update --availability pause w1").success();
    let flags = format!("--mount source=data,target=/data --label drover.backup.max_pause=5m {IDLE}");
    Service::create(lab, "m1", "app", &flags).wait_until_running(1);
    lab.drover("m1", "node update --availability active w1").success();
    in_task(lab, "app", WRITE);
    wait_until_covered(lab, "data");
}

/// Waits until the node has reported a new volume, which backups omit before that.
fn wait_until_covered(lab: &Lab, volume: &str) {
    let prefix = format!("{volume}:");
    eventually("the volume is covered", || {
        let text = lab.drover("m1", "backup ls --format {{.Name}}:{{.Status}}").into_result()?;
        let status = text.lines().find_map(|line| line.strip_prefix(&prefix));
        if status.is_some_and(|it| it != "not covered") { Ok(()) } else { Err(text) }
    });
}

fn small_disk(lab: &Lab) -> String {
    format!("{}/data/volumes", lab.host_dir("w1").display())
}

fn back_up(lab: &Lab) -> CommandOutput {
    lab.drover("m1", "backup run")
}

/// Runs a script in the volume of a service, once its task runs.
fn in_task(lab: &Lab, service: &str, script: &str) -> String {
    let command = format!("exec -w /data {service}.1 sh -ec '{script}'");
    eventually(&command, || lab.drover("m1", &command).into_result()).0
}

fn in_volume(lab: &Lab, volume: &str, script: &str) -> String {
    lab.drover("m1", &format!("run --rm --network none -v {volume}:/data -w /data busybox sh -ec '{script}'"))
        .success()
}

fn assert_has_first_content(lab: &Lab, backup: &str, new_volume: &str) {
    lab.drover("m1", &format!("volume restore data --at {backup} --node m1 --as {new_volume}")).success();
    assert_eq!(in_volume(lab, new_volume, READ), FIRST_CONTENT);
}

fn full_target_keeps_its_backups(lab: &Lab, target: &S3Target<'_>) {
    let (dir, passphrase) = (format!("{}/target", lab.host_dir("m1").display()), target.passphrase_file());
    lab.sh("m1", &format!("mkdir {dir} && mount -t tmpfs -o size=48m tmpfs {dir}")).success();
    lab.drover("m1", &format!("backup target set {dir} --passphrase-file {passphrase} --keep 1")).success();
    back_up(lab).success();
    back_up(lab).success();
    let before = lab.backup_ids("data");
    assert!(before.len() >= 2, "a recent backup has expired: {before:?}");
    in_task(lab, "app", "head -c 100000 /dev/urandom >large");
    lab.sh("m1", &format!("head -c 49M /dev/zero >{dir}/filler")).fails_with(&[]);

    back_up(lab).fails_with(&["the backup target is full"]);

    assert_eq!(lab.backup_ids("data"), before);
    assert_has_first_content(lab, &before[0], "from-full-target");
    lab.drover("m1", &format!("backup target set {dir} --passphrase-file {passphrase} --keep 99")).success();
    in_task(lab, "app", "rm large");
}

fn unchanged_volume_is_not_uploaded(lab: &Lab, target: &S3Target<'_>) {
    let repository = target.repository("data");
    let objects = || ["data", "snapshots"].map(|folder| target.contents(&format!("{repository}/{folder}")));
    // A volume that was written just before its last backup is read once more.
    eventually("a backup adds no pack and no snapshot", || {
        let (before, count) = (objects(), lab.backup_ids("data").len());
        back_up(lab).success();
        assert!(lab.backup_ids("data").len() > count);
        if objects() == before { Ok(()) } else { Err(format!("{before:#?} became {:#?}", objects())) }
    });
}

fn restic_checks_and_restores(lab: &Lab, target: &S3Target<'_>) {
    let (repository, dir) = (target.repository("data"), tempfile::tempdir().unwrap());
    for name in ["cluster", "images/blobs", &repository] {
        target.restic(name, "check --read-data").prints(&["no errors were found"]);
    }

    target.restic(&repository, &format!("restore latest:/data --target {}", dir.path().display())).success();

    assert_eq!(lab.workstation("m1", dir.path(), READ).success(), FIRST_CONTENT);
}

fn restore_on_another_node_keeps_the_former_copy(lab: &Lab) {
    in_task(lab, "app", "echo unsaved >file");

    let text = lab.drover("m1", "volume restore data --node w1").prints(&["restored data on node w1"]);

    let tasks = "service ps --filter desired-state=running --format {{.Node}}:{{.CurrentState}} app";
    lab.drover("m1", tasks).prints(&["w1:Running"]);
    assert_eq!(in_task(lab, "app", READ), FIRST_CONTENT);
    let note = "the former copy of volume data stays on node m1 as ";
    let former = text.lines().find_map(|line| line.strip_prefix(note)).expect(&text);
    assert_eq!(in_volume(lab, former, "cat file"), "unsaved");
    back_up(lab).prints(&["Saved data on w1"]);
}

fn export_on_a_worker_follows_max_pause(lab: &Lab) {
    // No freeze starts within a millisecond.
    for (limit, warns) in [("1ms", true), ("5m", false)] {
        let update = format!("service update --detach --label-add drover.backup.max_pause={limit} app");
        lab.drover("m1", &update).success();

        eventually(&format!("an export has the limit {limit}"), || {
            let text = lab.sh("w1", "drover volume export data 2>&1 >/dev/null").into_result()?;
            if text.contains("pauses of at most 1ms") == warns { Ok(()) } else { Err(text) }
        });
    }
}

fn failures_are_explained_and_add_no_backup(lab: &Lab, target: &mut S3Target<'_>) {
    let before = lab.backup_ids("data");

    fs::write(format!("{}.wrong", target.passphrase_file()), "another long passphrase").unwrap();
    let set = format!("backup target set {}.wrong", target.arguments());
    lab.drover("m1", &set).fails_with(&["the target was not set", "wrong passphrase"]);

    // The file stays until the end, so that no retry succeeds.
    in_task(lab, "app", "dd if=/dev/zero of=large bs=1M count=40");
    back_up(lab).fails_with(&["no room for a copy of volume data", "MiB more are needed"]);

    target.kill();
    back_up(lab).fails_with(&["the backup target is unreachable"]);
    lab.drover("m1", "backup ls --format '{{.Name}} {{.Status}}'").prints(&["data failed"]);
    target.serve();

    assert_eq!(lab.backup_ids("data"), before);
    in_task(lab, "app", "rm large");
}

/// Returns the files with the state of the freezer of the container on `w1`, for both versions of cgroups.
fn freezer_files(lab: &Lab) -> Vec<PathBuf> {
    let pid = lab.sh("w1", "drover inspect -f '{{.State.Pid}}' $(drover ps -q)").success();
    let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    let mut files = Vec::new();
    for line in cgroups.lines() {
        if let Some(path) = line.strip_prefix("0::") {
            files.extend(["", "/unified"].map(|mount| format!("/sys/fs/cgroup{mount}{path}/cgroup.freeze")));
        } else if let Some((_, path)) = line.split_once(":freezer:") {
            files.push(format!("/sys/fs/cgroup/freezer{path}/freezer.state"));
        }
    }
    files.into_iter().map(PathBuf::from).filter(|file| file.exists()).collect()
}

fn container_is_thawed_when_the_daemon_dies(lab: &Lab) {
    let (files, daemon) = (freezer_files(lab), lab.daemon_pid("w1").unwrap().to_string());
    let is_frozen =
        || files.iter().any(|file| matches!(fs::read_to_string(file).unwrap().trim(), "1" | "FROZEN"));
    let signal = |name: &str| CommandOutput::run(Command::new("kill").args([name, &daemon])).success();
    // On a tmpfs, all files are compared during the freeze.
    in_task(lab, "app", "mkdir -p many; for name in $(seq 4000); do echo text >many/$name; done");

    eventually("the daemon is killed during a freeze", || {
        thread::scope(|threads| {
            let backup = threads.spawn(|| back_up(lab));
            while !is_frozen() && !backup.is_finished() {
                thread::sleep(Duration::from_millis(1));
            }
            // A stopped daemon cannot end the freeze between the check and its death.
            signal("-STOP");
            let was_frozen = is_frozen();
            let would_die_together = was_frozen && has_guard_in_its_cgroup(&daemon);
            signal(if was_frozen { "-KILL" } else { "-CONT" });
            let output = backup.join().unwrap();
            assert!(!would_die_together, "the freeze guard is in the cgroup of the daemon");
            if was_frozen { Ok(()) } else { Err(format!("{output:?}")) }
        })
    });

    eventually("the container is thawed", || if is_frozen() { Err("frozen".into()) } else { Ok(()) });
    lab.sh("w1", &format!("rm -r {}/data/_data/many", small_disk(lab))).success();
    lab.run_lab("start", &["w1"]).success();
    assert_eq!(in_task(lab, "app", READ), FIRST_CONTENT);
}

fn has_guard_in_its_cgroup(daemon: &str) -> bool {
    let cgroup = fs::read(format!("/proc/{daemon}/cgroup")).unwrap();
    fs::read_dir("/proc").unwrap().flatten().any(|process| {
        fs::read(process.path().join("cgroup")).is_ok_and(|own| own == cgroup)
            && fs::read_to_string(process.path().join("cmdline")).is_ok_and(|line| line.contains("--freeze"))
    })
}

fn only_a_successful_dump_is_restored(lab: &Lab) {
    let flags = format!(
        "--mount source=rows,target=/data --constraint node.hostname==m1 \
         --label 'drover.backup.command=(cat /data/rows && grep -q complete /data/rows) | cat' \
         --label 'drover.backup.restore_command=cat >/data/loaded' {IDLE}"
    );
    Service::create(lab, "m1", "db", &flags).wait_until_running(1);
    in_task(lab, "db", "echo complete >rows");
    wait_until_covered(lab, "rows");
    eventually("backups succeed again", || back_up(lab).into_result());
    in_task(lab, "db", "echo truncated >rows");
    back_up(lab).fails_with(&["the command exited with status 1"]);

    lab.drover("m1", "volume restore rows").prints(&["restored rows on node m1"]);

    assert_eq!(in_task(lab, "db", "ls; cat loaded"), "loaded\ncomplete");
    in_task(lab, "db", "cp loaded rows");
}

fn backups_of_a_removed_volume_are_deleted(lab: &Lab, target: &S3Target<'_>) {
    let packs = target.path(&target.repository("rows")).join("data");
    lab.drover("m1", "backup rm --force rows").fails_with(&["backups still cover volume rows"]);

    lab.drover("m1", "service update --detach --label-add drover.backup.enabled=false db").success();
    eventually("the backups are removed", || lab.drover("m1", "backup rm --force rows").into_result());
    assert!(lab.backup_ids("rows").is_empty());
    lab.drover("m1", "service update --detach --label-rm drover.backup.enabled db").success();
    eventually("the volume is saved again", || {
        if lab.backup_ids("rows").is_empty() { Err("it has no backup".into()) } else { Ok(()) }
    });

    for command in ["service rm db", "volume rm rows", "backup rm --force rows"] {
        eventually(command, || lab.drover("m1", command).into_result());
    }

    assert!(lab.backup_ids("rows").is_empty());
    lab.sh("m1", &format!("! find {} -type f | grep .", packs.display())).success();
}

fn damaged_pack_is_reported(lab: &Lab, target: &S3Target<'_>) {
    in_task(lab, "app", "head -c 1000000 /dev/urandom >large");
    back_up(lab).success();
    let packs = target.path(&target.repository("data")).join("data");
    let overwrite = "-exec dd if=/dev/zero of={} seek=100 count=1 conv=notrunc ;";
    lab.run_program("m1", "find", &format!("{} -type f -size +400k {overwrite}", packs.display())).success();
    in_task(lab, "app", "echo unsaved >file");

    for command in ["volume restore data", "backup verify"] {
        lab.drover("m1", command).fails_with(&["the backup repository is damaged"]);
        lab.drover("m1", "backup ls --format {{.Name}}:{{.Status}}").prints(&["(verification):failed"]);
    }

    assert_eq!(in_task(lab, "app", "cat file"), "unsaved");
}
