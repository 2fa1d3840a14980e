//! Compares request bodies and errors to those of the docker CLI 28.2.2.
//!
//! `busybox.json` is the body without any flag, to which `accepted.tsv` has the differences.

use std::path::Path;

use crate::captured::{apply_merge_patch, difference, rows, words};
use clap::Parser;
use serde_json::Value;

use super::*;

const PLAIN: &str = include_str!("../captured/busybox.json");
const ACCEPTED: &str = include_str!("../captured/accepted.tsv");
const REFUSED: &str = include_str!("../captured/refused.tsv");

/// Files that flags refer to.
const FILES: [(&str, &str); 3] = [
    ("env", "A=1\n# c\n\n  B=2\nHOME\nNOPE\nC=x y\n"),
    ("labels", "l1=a\nl2\n#x\nl3=b=c\n"),
    ("seccomp.json", "{\"defaultAction\":  \"SCMP_ACT_ALLOW\",\n \"x\":\"<a>&\"}"),
];

#[derive(Debug, Parser)]
#[command(disable_help_flag = true, args_override_self = true)]
struct Program {
    #[command(flatten)]
    creation: CreateFlags,
}

fn body(line: &str, dir: &Path) -> Result<Value, String> {
    let variable = |name: &str| (name == "HOME").then(|| "/root".to_owned());
    let environment = ClientEnvironment { variable: &variable, directory: Path::new("/here") };
    let program = Program::try_parse_from(std::iter::once("create".to_owned()).chain(words(line, dir)))
        .map_err(|error| error.to_string())?;
    let body = program.creation.body(environment).map_err(|error| error.to_string())?;
    Ok(serde_json::to_value(body).unwrap())
}

fn files() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    FILES.iter().for_each(|(name, text)| std::fs::write(dir.path().join(name), text).unwrap());
    dir
}

#[test]
fn request_bodies_match_docker() {
    let dir = files();
    let mut failures = Vec::new();

    for (line, change) in rows(ACCEPTED) {
        let docker = apply_merge_patch(serde_json::from_str(PLAIN).unwrap(), change);
        failures.extend(difference(line, &docker, body(line, dir.path())));
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn validation_errors_match_docker() {
    let dir = files();
    let at = format!("{}/", dir.path().display());
    let mut failures = Vec::new();

    for (line, expected_error) in rows(REFUSED) {
        let error = body(line, dir.path()).map(|_| "nothing".to_owned()).unwrap_or_else(|error| error);
        if !error.replace(&at, "@").contains(expected_error) {
            failures.push(format!("{line}\n  want {expected_error}\n  have {error}"));
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn last_value_of_a_repeated_flag_wins() {
    let dir = files();

    let body = body("-m 1m -m 2m -it=false -h a -h b busybox", dir.path()).unwrap();

    assert_eq!(body["HostConfig"]["Memory"], 2 << 20);
    assert_eq!(body["Hostname"], "b");
    assert_eq!((&body["OpenStdin"], &body["Tty"]), (&Value::from(true), &Value::from(false)));
}

#[test]
fn update_sets_only_the_specified_fields() {
    #[derive(Debug, Parser)]
    struct Update {
        #[command(flatten)]
        change: crate::container::UpdateFlags,
    }
    let body = |line: &str| {
        let update =
            Update::try_parse_from(std::iter::once("update").chain(line.split_whitespace())).unwrap();
        update.change.body()
    };

    let memory = body("-m 64m --pids-limit -1").unwrap();
    let restart = body("--restart on-failure:2").unwrap();

    assert_eq!((memory.resources.memory, memory.resources.pids_limit), (64 << 20, Some(-1)));
    assert_eq!((memory.resources.memory_swappiness, memory.resources.oom_kill_disable), (None, None));
    assert_eq!(restart.resources, engine_json::container::Resources::default());
    assert_eq!(
        (restart.restart_policy.name.as_str(), restart.restart_policy.maximum_retry_count),
        ("on-failure", 2)
    );
    assert_eq!(
        body("").unwrap_err().to_string(),
        "you must provide one or more flags when using this command"
    );
}
