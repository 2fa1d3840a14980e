//! Backups of a running PostgreSQL through its own programs.

use crate::support::{Client, Lab, S3Target, Service, eventually};

const SCRIPT: &str = include_str!("backup_databases/postgres.sh");

/// Backs up a busy server, checks the sums of the restored copy, and returns the files of its data directory.
fn restored_files(lab: &Lab, volume: &str, directory: &str, flags: &str) -> String {
    let run = |command: String| {
        let line = format!("drover {command} --env PGDATA=/state/{directory} postgres sh -c");
        lab.run("m1", &Vec::from_iter(line.split_whitespace().chain([SCRIPT]))).success()
    };
    let mount = format!("--mount source={volume},target=/state --env MODE=load --stop-signal KILL");
    run(format!("service create --detach --name db --no-resolve-image {mount} {flags}"));
    eventually("the tables exist", || {
        lab.drover("m1", &format!("exec db.1 ls /state/{directory}/ready")).into_result()
    });
    lab.drover("m1", "exec db.1 touch /state/other").success();

    lab.drover("m1", "backup run").success();

    Service::named(lab, "m1", "db").remove();
    lab.drover("m1", &format!("volume restore {volume} --node m1 --as {volume}-copy")).success();
    let mount = format!("--mount source={volume}-copy,target=/state");
    let files =
        lab.drover("m1", &format!("run --rm {mount} postgres ls /state/other /state/{directory}")).success();
    let transactions = run(format!("run --rm --network none --env MODE=check {mount}"));
    assert!(transactions.parse::<u64>().is_ok_and(|count| count > 0), "{transactions}");
    files
}

#[test]
fn postgres_is_saved_by_a_base_backup_and_without_a_login_by_a_pause() {
    let lab = &Lab::start("base-backups", 1, 0);
    Client { lab, host: "m1", program: "drover" }.load("postgres");
    let target = S3Target::start(lab, "m1");
    lab.drover("m1", &format!("backup target set {}", target.arguments())).success();

    let with_login = restored_files(lab, "first", "18/docker", "--env POSTGRES_PASSWORD=test");
    let without_login = restored_files(lab, "second", "data", "");

    assert!(with_login.contains("backup_label") && !with_login.contains("postmaster.pid"), "{with_login}");
    assert!(!without_login.contains("backup_label"), "{without_login}");
}
