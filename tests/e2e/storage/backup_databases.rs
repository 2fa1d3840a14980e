//! Backups of databases under load, with random kills: each listed one restores with the right sums.
//!
//! `FAULT_SEED` selects the kills and their times.

use std::thread;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

use crate::storage::postgres_faults::variable;
use crate::support::{BackgroundProcess, Client, Lab, S3Target, eventually, eventually_within, repetitions};

/// The first backup includes the image.
const BACKUP_SECONDS_MAX: u64 = 400;

struct Database {
    image: &'static str,
    /// The mount point of its volume.
    directory: &'static str,
    interpreter: &'static str,
    /// With `MODE=load`, it creates the tables and the file `ready`, and runs transactions. Otherwise it prints their
    /// number if the sums are right.
    script: &'static str,
}

#[derive(Debug, Clone, Copy)]
enum Process {
    Daemon,
    Leader,
    Target,
}

#[test]
fn fifty_backups_of_postgres_have_the_right_sums() {
    let script = include_str!("backup_databases/postgres.sh");
    Database { image: "postgres", directory: "/var/lib/postgresql/data", interpreter: "sh", script }
        .test("postgres", 50);
}

#[test]
fn backups_of_mariadb_have_the_right_sums() {
    let script = include_str!("backup_databases/mariadb.sh");
    Database { image: "mariadb", directory: "/var/lib/mysql", interpreter: "sh", script }.test("mariadb", 15);
}

#[test]
fn backups_of_sqlite_have_the_right_sums() {
    let script = include_str!("backup_databases/sqlite.py");
    Database { image: "python", directory: "/data", interpreter: "python3", script }.test("sqlite", 15);
}

#[test]
fn backups_of_lmdb_have_the_right_sums() {
    let script = include_str!("backup_databases/lmdb_bank.py");
    Database { image: "python", directory: "/data", interpreter: "python3", script }.test("lmdb", 15);
}

impl Database {
    fn test(&self, name: &str, full_count: usize) {
        let lab = &Lab::start(&format!("backup-{name}"), 3, 1);
        self.start(lab);
        let mut target = S3Target::start(lab, "m1");
        lab.drover("m1", &format!("backup target set {}", target.arguments())).success();

        back_up_with_kills(lab, &mut target, repetitions(full_count));
        lab.drover("m1", "service scale --detach db=0").success();

        let counts = Vec::from_iter(lab.backup_ids("data").iter().map(|id| self.transactions_in(lab, id)));
        println!("transactions in {} backups: {counts:?}", counts.len());
        assert!(counts.is_sorted() && counts[counts.len() / 2] < counts[counts.len() - 1]);
        target.restic(&target.repository("data"), "check --read-data").prints(&["no errors were found"]);
    }

    fn start(&self, lab: &Lab) {
        Client { lab, host: "w1", program: "drover" }.load(self.image);
        let create = "service create --detach --name db --no-resolve-image --constraint node.hostname==w1 \
                      --stop-signal KILL --env MODE=load --env POSTGRES_PASSWORD=test";
        self.run_script(lab, "m1", create, "data");
        let is_ready = format!("exec db.1 ls {}/ready", self.directory);
        eventually("the tables exist", || lab.drover("m1", &is_ready).into_result());
    }

    /// Runs a command of `drover` that takes the mount of a volume, the image and its script.
    fn run_script(&self, lab: &Lab, host: &str, command: &str, volume: &str) -> String {
        let Self { image, directory, interpreter, script } = *self;
        let line =
            format!("drover {command} --mount source={volume},target={directory} {image} {interpreter} -c");
        lab.run(host, &Vec::from_iter(line.split_whitespace().chain([script]))).success()
    }

    /// Restores a backup, checks its sums, and returns its number of transactions.
    fn transactions_in(&self, lab: &Lab, backup: &str) -> u64 {
        let volume = format!("restored-{backup}");
        lab.drover("m1", &format!("volume restore data --at {backup} --node w1 --as {volume}")).success();
        let text = self.run_script(lab, "w1", "run --rm --network none --env MODE=check", &volume);
        eventually("the copy is removed", || lab.drover("w1", &format!("volume rm {volume}")).into_result());
        text.parse().unwrap_or_else(|_| panic!("backup {backup} has wrong sums: {text}"))
    }
}

fn back_up(lab: &Lab) -> Duration {
    eventually_within(BACKUP_SECONDS_MAX, "a backup succeeds", || {
        lab.drover("m1", "backup run").into_result()
    })
    .1
}

/// Kills each process during a backup, in rounds, until the target lists `count` backups.
fn back_up_with_kills(lab: &Lab, target: &mut S3Target<'_>, count: usize) {
    let mut rng = StdRng::seed_from_u64(variable("FAULT_SEED", 1));
    let restart = |host: &str| {
        lab.run_lab("kill", &["--daemon", host]).success();
        lab.run_lab("start", &[host]).success();
    };
    back_up(lab);
    let duration = back_up(lab);
    loop {
        let mut processes = [Process::Daemon, Process::Leader, Process::Target];
        processes.shuffle(&mut rng);
        for process in processes {
            let (leader, _) = eventually("a manager leads", || lab.leader("m1"));
            let delay = duration.mul_f64(rng.random());
            println!("killing {process:?} after {delay:.1?} of about {duration:.1?}");
            let _client = BackgroundProcess::start(lab.command_on("m1", &["drover", "backup", "run"]));
            thread::sleep(delay);
            match process {
                Process::Daemon => restart("w1"),
                Process::Leader => restart(&leader),
                Process::Target => {
                    target.kill();
                    target.serve();
                }
            }
            back_up(lab);
        }
        if lab.backup_ids("data").len() >= count {
            return;
        }
    }
}
