//! PostgreSQL on a named volume, under random faults: no acknowledged row is lost, and two instances never run at once.
//!
//! `FAULT_SEED` selects the faults, and `FAULT_SECONDS` their duration.

mod connection;
mod faults;
mod instances;
mod writer;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

use crate::support::{Client, Lab, eventually, eventually_within};
use connection::Connection;
use faults::{FAULTS, Injector};

/// The time in which the database must serve after a fault, also on a busy machine.
const RECOVERY_SECONDS_MAX: u64 = 120;
/// The number of new rows that show that the database serves.
const RECOVERY_ROWS: usize = 50;
const ROWS_MIN: usize = 200;

/// What the threads of the test have seen.
#[derive(Default)]
struct Observations {
    acknowledged: Mutex<BTreeSet<u64>>,
    violation: Mutex<Option<String>>,
    has_ended: AtomicBool,
}

impl Observations {
    fn row_count(&self) -> usize {
        self.acknowledged.lock().unwrap().len()
    }

    fn report_violation(&self, violation: String) {
        self.violation.lock().unwrap().get_or_insert(violation);
    }

    fn assert_no_violation(&self) {
        let violation = self.violation.lock().unwrap().clone();
        assert_eq!(violation, None);
    }

    fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    fn wait_for_new_rows(&self) {
        let expected = self.row_count() + RECOVERY_ROWS;
        eventually_within(RECOVERY_SECONDS_MAX, "the database accepts rows", || {
            self.assert_no_violation();
            let count = self.row_count();
            if count >= expected { Ok(()) } else { Err(format!("{count} of {expected} rows")) }
        });
    }
}

/// Ends the threads of the test when it is dropped, also by a panic.
struct StopGuard<'a>(&'a Observations);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Ordering::Relaxed);
    }
}

#[test]
fn postgres_keeps_every_acknowledged_row() {
    let (seed, duration) = (variable("FAULT_SEED", 1), Duration::from_secs(variable("FAULT_SECONDS", 60)));
    let lab = &Lab::start_for_faults("postgres-faults", 3, 1);
    start_database(lab);
    let observations = &Observations::default();

    let fault_count = thread::scope(|threads| {
        let _end = StopGuard(observations);
        threads.spawn(|| instances::watch(lab, observations));
        for (number, host) in (0..).zip(lab.hosts()) {
            threads.spawn(move || writer::insert_rows(lab.address(host), number, observations));
        }
        inject_faults(lab, seed, duration, observations)
    });

    observations.assert_no_violation();
    let stored = query(lab, "SELECT number FROM orders");
    let stored: BTreeSet<u64> = stored.iter().map(|number| number.parse().unwrap()).collect();
    let acknowledged = observations.acknowledged.lock().unwrap();
    let lost: Vec<_> = acknowledged.difference(&stored).collect();
    let (rows, lost_count) = (acknowledged.len(), lost.len());
    println!("seed {seed}: {fault_count} faults, {rows} acknowledged rows, {lost_count} lost");
    assert!(lost.is_empty(), "acknowledged rows are lost: {lost:?}");
    assert!(rows >= ROWS_MIN && fault_count >= FAULTS.len(), "the run is too short to show anything");
}

pub fn variable(name: &str, default: u64) -> u64 {
    let parse = |value: String| value.parse().unwrap_or_else(|_| panic!("{name} is not a number: {value}"));
    std::env::var(name).map_or(default, parse)
}

/// Deploys the database. All hosts have its image, so that only its volume keeps it on one of them.
fn start_database(lab: &Lab) {
    thread::scope(|threads| {
        for host in lab.hosts() {
            threads.spawn(move || Client { lab, host, program: "drover" }.load("postgres"));
        }
    });
    faults::deploy(lab, "m1");
    query(lab, "CREATE TABLE IF NOT EXISTS orders (number bigint PRIMARY KEY)");
}

fn query(lab: &Lab, statement: &str) -> Vec<String> {
    let attempt = || Connection::open(lab.address("m1"))?.query(statement);
    eventually(statement, || attempt().map_err(|error| error.to_string())).0
}

/// Injects faults for a time, and returns their number. Each kind occurs at least once, however slow the machine is.
fn inject_faults(lab: &Lab, seed: u64, duration: Duration, observations: &Observations) -> usize {
    observations.wait_for_new_rows();
    let (database, _) = eventually("the database has a process", || instances::host(lab));
    let mut injector = Injector { lab, database, rng: StdRng::seed_from_u64(seed) };
    let (started, mut order, mut count) = (Instant::now(), FAULTS, 0);
    while count < FAULTS.len() || started.elapsed() < duration {
        if count % FAULTS.len() == 0 {
            order.shuffle(&mut injector.rng);
        }
        let fault = order[count % FAULTS.len()];
        println!("{:5.1} s, {} rows: {fault:?}", started.elapsed().as_secs_f64(), observations.row_count());
        injector.inject(fault);
        count += 1;
        // Otherwise the next fault hits the recovery.
        if injector.rng.random_ratio(3, 4) {
            observations.wait_for_new_rows();
        }
    }
    observations.wait_for_new_rows();
    count
}
