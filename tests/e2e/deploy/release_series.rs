//! Releases of the tutorial's application under load, of which every third fails.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use crate::start::manual::{copy_example, example_dir, prepare_cluster, prepare_example};
use crate::support::{Lab, eventually};

/// Each request costs the application a new connection to PostgreSQL.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);
const SERVE: &str = r#"ThreadingHTTPServer(("", 8000), Handler).serve_forever()"#;
/// Exits in the middle of a request, three seconds after the first one.
const CRASH_LATER: &str = "
import time
requests = []
def crash(handler, get=Handler.do_GET):
    requests.append(time.monotonic())
    if requests[-1] - requests[0] > 3:
        print('crashed on purpose')
        os._exit(1)
    get(handler)
Handler.do_GET = crash
";
const HISTORY: &str = "drover stack history --format '{{.Outcome}} {{.Message}}' notes";
const ANSWER_500: &str =
    "Handler.do_GET = lambda handler: handler.respond(500, f'release {TITLE} is broken')";
/// The number of requests that a version which always answers 500 may fail.
const FAILED_REQUESTS_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq)]
enum Defect {
    Migration,
    CrashAtStart,
    CrashLater,
    ServerError,
}

fn defect(release: u32) -> Option<Defect> {
    match release {
        3 | 12 | 27 => Some(Defect::Migration),
        6 | 15 => Some(Defect::CrashAtStart),
        9 | 18 => Some(Defect::CrashLater),
        21 | 24 | 30 => Some(Defect::ServerError),
        _ => None,
    }
}

#[test]
fn failed_migration_and_crash_lose_no_request() {
    check_releases("release-failures", &[3, 9]);
}

#[test]
fn twenty_releases_lose_no_request() {
    let served = check_releases("release-series", &Vec::from_iter(1..=20));

    assert!(served.len() > 10, "{served:?}");
}

#[test]
fn thirty_judged_releases_of_two_clients_end_on_a_good_one() {
    let dirs = [copy_example(), copy_example()];
    let [first, second] = dirs.each_ref().map(tempfile::TempDir::path);
    let lab = Lab::start_hiding("judged-series", 1, 1, &[first, second]);
    prepare_cluster(&lab);
    lab.sh("m1", "echo password | drover secret create db-password -").success();
    deploy_judged(&lab, first, 0);
    let hosts = [lab.address("m1"), lab.address("w1")];
    hosts.iter().for_each(|host| wait_for_release(*host, 0));
    let (stop, stopped) = mpsc::channel();
    let load = std::thread::spawn(move || send_requests(&hosts, &stopped));

    for release in (1..=30).step_by(2) {
        std::thread::scope(|scope| {
            scope.spawn(|| deploy_judged(&lab, first, release));
            deploy_judged(&lab, second, release + 1);
        });
        let history = lab.sh("m1", HISTORY).success();
        let good =
            history.lines().rev().find_map(|line| line.strip_prefix("succeeded ")?.parse::<u32>().ok());
        let good = good.filter(|good| defect(*good).is_none());
        wait_for_release(hosts[0], good.unwrap_or_else(|| panic!("{history}")));
    }

    drop(stop);
    let responses = load.join().unwrap();
    assert!(responses.iter().flatten().all(|(release, _)| defect(*release) != Some(Defect::Migration)));
    let mut errors: Vec<String> =
        responses.iter().filter_map(|it| Some(it.as_ref().err()?.to_string())).collect();
    println!("{} requests, {} failed", responses.len(), errors.len());
    for release in 1..=30 {
        let count =
            errors.extract_if(.., |error| error.contains(&format!("release {release} is broken"))).count();
        assert!(count <= FAILED_REQUESTS_MAX, "release {release} has failed {count} requests");
    }
    assert!(errors.is_empty(), "{errors:?}");
}

/// Deploys a release with the settings of the tutorial, and checks its exit status.
fn deploy_judged(lab: &Lab, dir: &Path, release: u32) {
    write_release(dir, release);
    let line = format!("drover stack deploy --build --detach=false -m {release} -c compose.yaml notes");
    let output = lab.workstation("m1", dir, &line);
    let history = lab.sh("m1", HISTORY).success();
    let outcome = history.lines().find_map(|line| line.strip_suffix(&format!(" {release}")));
    assert_eq!(output.is_success(), outcome == Some("succeeded"), "{release}: {}\n{history}", output.stderr);
    // The other release has arrived after the migration of this one.
    if outcome == Some("superseded") {
        return;
    }
    let cause = match defect(release) {
        None => return drop(output.success()),
        Some(Defect::Migration) => "job notes_migrate has failed",
        Some(Defect::CrashAtStart | Defect::CrashLater | Defect::ServerError) => {
            "service notes_web has failed"
        }
    };
    output.fails_with(&[cause, "was rolled back to revision"]);
}

/// Deploys these releases after release 0, and returns those that have answered requests.
fn check_releases(test: &str, releases: &[u32]) -> BTreeSet<u32> {
    let lab = Lab::start(test, 1, 1);
    let dir = prepare_example(&lab);
    lab.sh("m1", "echo password | drover secret create db-password -").success();
    let deploy = |release| {
        write_release(dir.path(), release);
        lab.drover(
            "m1",
            &format!(
                "stack deploy --build --detach=false --failure-action pause -c {}/compose.yaml notes",
                dir.path().display()
            ),
        )
    };
    deploy(0).success();
    let hosts = [lab.address("m1"), lab.address("w1")];
    hosts.iter().for_each(|host| wait_for_release(*host, 0));
    let (stop, stopped) = mpsc::channel();
    let load = std::thread::spawn(move || send_requests(&hosts, &stopped));

    let mut working = 0;
    for &release in releases {
        let output = deploy(release);
        match defect(release) {
            None => output.success(),
            Some(Defect::Migration) => {
                output.fails_with(&["division by zero", "notes_web keeps its previous"])
            }
            Some(Defect::CrashAtStart | Defect::CrashLater) => {
                output.fails_with(&["crashed on purpose", "update paused"])
            }
            Some(Defect::ServerError) => output.fails_with(&["update paused"]),
        };
        // The other failures are followed by the next release at once.
        if [9, 12, 15, 18].contains(&release) {
            lab.drover("m1", "stack rollback notes").success();
        }
        if defect(release).is_none() {
            working = release;
        }
        wait_for_release(hosts[0], working);
    }

    drop(stop);
    let responses = load.join().unwrap();
    let errors: Vec<_> = responses.iter().filter(|response| response.is_err()).collect();
    assert!(errors.is_empty(), "of {} requests: {errors:?}", responses.len());
    let served: BTreeSet<u32> = responses.iter().flatten().map(|(release, _)| *release).collect();
    assert!(
        !served.is_empty() && served.iter().all(|release| defect(*release) != Some(Defect::Migration)),
        "{served:?}"
    );
    println!("{} requests, 0 failed", responses.len());
    served
}

/// Writes a version whose requests fail unless its migration has run.
fn write_release(dir: &Path, release: u32) {
    let edit = |file: &str, replacements: &[(&str, String)]| {
        let mut text = fs::read_to_string(example_dir().join(file)).unwrap();
        for (old, new) in replacements {
            assert!(text.contains(old), "{file} lacks {old}");
            text = text.replace(old, new);
        }
        fs::write(dir.join(file), text).unwrap();
    };
    // Only a version that fails needs to be monitored, and its failure ends that period.
    let (statement, code, monitor) = match defect(release) {
        None => ("", "", "100ms"),
        Some(Defect::Migration) => ("SELECT 1 / 0;", "", "100ms"),
        Some(Defect::CrashAtStart) => ("", "raise SystemExit('crashed on purpose')", "1m"),
        Some(Defect::CrashLater) => ("", CRASH_LATER, "1m"),
        Some(Defect::ServerError) => ("", ANSWER_500, "1m"),
    };
    edit(
        "schema.sql",
        &[(";\n", format!("; ALTER TABLE notes ADD IF NOT EXISTS c{release} int; {statement}"))],
    );
    edit(
        "app.py",
        &[
            ("\"Notes\"", format!("\"{release}\"")),
            ("ORDER BY id", format!("ORDER BY c{release}")),
            (SERVE, format!("{code}\n{SERVE}")),
        ],
    );
    let updates = format!("replicas: 3\n      update_config: {{monitor: {monitor}}}");
    edit("compose.yaml", &[("replicas: 3", updates)]);
}

/// Waits until all three replicas answer with a release, and no other release answers in between.
fn wait_for_release(host: Ipv4Addr, expected: u32) {
    eventually(&format!("release {expected}"), || {
        let mut slots = BTreeSet::new();
        for _ in 0..50 {
            match get(host).map_err(|error| error.to_string())? {
                (release, slot) if release == expected => slots.insert(slot),
                other => return Err(format!("release and slot are {other:?}")),
            };
            if slots.len() == 3 {
                return Ok(());
            }
        }
        Err(format!("only the slots {slots:?} answer"))
    });
}

fn send_requests(hosts: &[Ipv4Addr], stopped: &Receiver<()>) -> Vec<io::Result<(u32, u32)>> {
    let is_running = || stopped.recv_timeout(REQUEST_INTERVAL) == Err(RecvTimeoutError::Timeout);
    hosts.iter().cycle().take_while(|_| is_running()).map(|host| get(*host)).collect()
}

/// Returns the release and the slot that answer a request.
fn get(host: Ipv4Addr) -> io::Result<(u32, u32)> {
    let mut stream = TcpStream::connect((host, 80))?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: notes.localhost\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let parse = || {
        let (release, rest) = response.split_once("\r\n\r\n")?.1.split_once(" (replica ")?;
        Some((release.parse().ok()?, rest.split_once(' ')?.0.parse().ok()?))
    };
    parse().ok_or_else(|| io::Error::other(response))
}
