//! The programs of the application test, in one static file that starts in milliseconds. The argument selects one.
//!
//! A *store* is a directory with an empty file for each item. `POST /STORE/ID` adds an item, and `GET /state` lists all
//! that a replica sees, as lines of `name: value`.

mod http;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, thread};

use tokio::signal::unix::{SignalKind, signal};

const DATABASE_DIR: &str = "/var/lib/postgresql/data";
const CONFIGURATION_DIR: &str = "/conf";
const UPLOADS_DIR: &str = "/uploads";
/// The time for which a stopping database keeps its files, so that an early successor meets it.
const CHECKPOINT_TIME: Duration = Duration::from_secs(1);
/// The time that a stopping worker needs for its job.
const JOB_TIME: Duration = Duration::from_secs(3);
/// It exceeds the monitor period of one replica, but not those of two.
const TIME_TO_CRASH: Duration = Duration::from_secs(7);
/// The longest wait for another service. It exceeds the gap that the model allows.
const WAIT_MAX: Duration = Duration::from_secs(22);
/// The time for which an expensive page delays all other requests of its web server.
const REPORT_TIME: Duration = Duration::from_millis(200);

static WORKER: Mutex<()> = Mutex::new(());

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let mut termination = signal(SignalKind::terminate())?;
    let stop = termination.recv();
    match env::args().nth(1).unwrap_or_default().as_str() {
        "web" => run_web(stop).await,
        "proxy" => http::serve(proxy, stop).await,
        "cache" => http::serve(|request| store("keys", "/data", request), stop).await,
        "database" => {
            let _lock = open_database()?;
            http::serve(database, stop).await?;
            thread::sleep(CHECKPOINT_TIME);
            Ok(())
        }
        "worker" => {
            stop.await;
            thread::sleep(JOB_TIME);
            // The job ends with a request. A web server that waits for the worker thus causes a gap that no busy
            // machine explains, while a correct release stays short.
            wait_for("WEB", |error| error.kind() == ErrorKind::ConnectionRefused)
        }
        "migrate" if defect() == "MigrationFails" => Err(io::Error::other("syntax error")),
        "migrate" if defect() == "MigrationHangs" => {
            stop.await;
            Err(io::Error::other("interrupted while waiting for a lock"))
        }
        "migrate" => wait_for("DATABASE", |_| true),
        "check" => http::send("127.0.0.1", "GET /").map(drop),
        other => Err(io::Error::other(format!("no program {other:?}"))),
    }
}

/// Returns the name of what is wrong with this version, if anything.
fn defect() -> String {
    env::var("DEFECT").unwrap_or_default()
}

async fn run_web(stop: impl Future) -> io::Result<()> {
    // Applications write beside their configuration if they can.
    let _ = File::create_new(Path::new(CONFIGURATION_DIR).join("generated.conf"));
    match defect().as_str() {
        "ExitsAtOnce" | "ExitsAfterDatabaseUpgrade" => Err(io::Error::other("a setting is missing")),
        "ExitsDuringRollout" => {
            thread::spawn(|| {
                thread::sleep(TIME_TO_CRASH);
                std::process::exit(1)
            });
            http::serve(web, stop).await
        }
        "ListensOnLoopback" => http::serve_on("127.0.0.1", web, stop).await,
        "DoesNotListen" => {
            stop.await;
            Ok(())
        }
        "Answers500" => http::serve(|_| Err(io::Error::other("a template is missing")), stop).await,
        _ => http::serve(web, stop).await,
    }
}

fn web(request: &str) -> io::Result<String> {
    let worker = WORKER.lock();
    if request == "GET /report" {
        thread::sleep(REPORT_TIME);
    }
    drop(worker);
    match request.split('/').nth(1).unwrap_or_default() {
        "rows" => forward("DATABASE", request),
        "keys" => forward("CACHE", request),
        "uploads" => store("uploads", UPLOADS_DIR, request),
        "state" => {
            let mut state = version()? + &uploads("uploads")? + &store("pages", CONFIGURATION_DIR, request)?;
            let local = fs::read_to_string(Path::new(CONFIGURATION_DIR).join("local.conf"));
            state += &format!("local: {}\n", local.unwrap_or_default());
            for (name, variable) in [("variable", "PASSWORD"), ("mode", "MODE")] {
                state += &format!("{name}: {}\n", env::var(variable).unwrap_or_default());
            }
            for service in ["DATABASE", "CACHE"].into_iter().filter(|name| env::var_os(name).is_some()) {
                state += &forward(service, request)?;
            }
            Ok(state)
        }
        _ => version(),
    }
}

/// Reads the files for each request, like PHP.
fn version() -> io::Result<String> {
    let files = [
        ("replica", "/proc/sys/kernel/hostname"),
        ("code", "/app/code"),
        ("configuration", "/conf/site.conf"),
        ("secret", "/run/secrets/key"),
    ];
    files.iter().map(|(name, path)| Ok(format!("{name}: {}\n", fs::read_to_string(path)?.trim()))).collect()
}

fn proxy(request: &str) -> io::Result<String> {
    let response = forward("WEB", request)?;
    Ok(if request == "GET /state" { response + &uploads("uploads of the proxy")? } else { response })
}

fn uploads(name: &str) -> io::Result<String> {
    if Path::new(UPLOADS_DIR).exists() { store(name, UPLOADS_DIR, "GET /state") } else { Ok(String::new()) }
}

/// Locks the files. A second server leaves a mark and continues, as PostgreSQL continues in another container.
fn open_database() -> io::Result<File> {
    let dir = Path::new(DATABASE_DIR);
    let version = env::var("PG_MAJOR").unwrap_or_else(|_| "17".to_owned());
    // It converts the files of an earlier version.
    if fs::read_to_string(dir.join("PG_VERSION")).is_ok_and(|stored| stored.trim() > version.as_str()) {
        return Err(io::Error::other("the files are those of a later version"));
    }
    fs::write(dir.join("PG_VERSION"), version + "\n")?;
    let lock = File::create(dir.join("postmaster.pid"))?;
    if lock.try_lock().is_err() {
        File::create(dir.join("corrupt"))?;
    }
    Ok(lock)
}

fn database(request: &str) -> io::Result<String> {
    let is_corrupt = Path::new(DATABASE_DIR).join("corrupt").exists();
    Ok(format!("corrupt: {is_corrupt}\n{}", store("rows", DATABASE_DIR, request)?))
}

fn store(name: &str, dir: &str, request: &str) -> io::Result<String> {
    if let Some(id) = request.strip_prefix(&format!("POST /{name}/")) {
        File::create(Path::new(dir).join(id))?;
        return Ok(String::new());
    }
    let files = fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().display().to_string()));
    Ok(format!("{name}: {}\n", files.collect::<io::Result<Vec<_>>>()?.join(" ")))
}

/// Sends a request to the service that a variable names.
fn forward(variable: &str, request: &str) -> io::Result<String> {
    http::send(&env::var(variable).map_err(io::Error::other)?, request)
}

fn wait_for(variable: &str, is_temporary: fn(&io::Error) -> bool) -> io::Result<()> {
    let started = Instant::now();
    loop {
        match forward(variable, "GET /") {
            Err(error) if is_temporary(&error) && started.elapsed() < WAIT_MAX => {
                thread::sleep(Duration::from_millis(250));
            }
            result => return result.map(drop),
        }
    }
}
