//! Compares specs and errors to those of the docker CLI 28.2.2 for the same flags.

use std::path::Path;

use crate::captured::{apply_merge_patch, difference, rows, words};
use clap::Parser;
use serde_json::{Value, json};

use super::*;

const CREATED: &str = include_str!("../captured/created.tsv");
const REFUSED: &str = include_str!("../captured/refused.tsv");
/// The request that docker sends without any flag.
const PLAIN: &str = r#"{"Labels": {}, "TaskTemplate": {"ContainerSpec": {"Image": "busybox:latest", "Init": false, "DNSConfig": {}},
    "Resources": {"Limits": {}, "Reservations": {}}, "Placement": {}, "ForceUpdate": 0},
    "Mode": {"Replicated": {}}, "EndpointSpec": {"Mode": "vip"}}"#;
/// Files that flags refer to.
const FILES: [(&str, &str); 1] = [("env", "A=1\n# c\n\n  B=2\nHOME\nNOPE\nC=x y\n")];

#[derive(Debug, Parser)]
struct Program {
    #[command(flatten)]
    creation: CreateFlags,
}

fn body<S: AsRef<str>>(words: &[S]) -> Result<Value, String> {
    let words = std::iter::once("create").chain(words.iter().map(AsRef::as_ref));
    let program = Program::try_parse_from(words).map_err(|error| error.to_string())?;
    let variable = |name: &str| (name == "HOME").then(|| "/root".to_owned());
    let spec = program.creation.spec(&variable).map_err(|error| error.to_string())?;
    Ok(serde_json::to_value(spec).unwrap())
}

/// Calls `check` with a directory of the files that flags refer to.
fn with_files(check: impl FnOnce(&Path)) {
    let dir = tempfile::tempdir().unwrap();
    FILES.iter().for_each(|(name, text)| std::fs::write(dir.path().join(name), text).unwrap());
    check(dir.path());
}

#[test]
fn spec_for_each_flag_matches_docker() {
    with_files(|dir| {
        let mut failures = Vec::new();
        for (line, change) in rows(CREATED) {
            let docker = apply_merge_patch(serde_json::from_str(PLAIN).unwrap(), change);
            failures.extend(difference(line, &docker, body(&words(line, dir))));
        }

        assert!(failures.is_empty(), "{}", failures.join("\n"));
    });
}

#[test]
fn validation_errors_match_docker() {
    with_files(|dir| {
        let at = format!("{}/", dir.display());
        let mut failures = Vec::new();
        for (line, expected_error) in
            rows(REFUSED).filter_map(|(line, says)| Some((line.strip_prefix("create ")?, says)))
        {
            let error = body(&words(line, dir)).map_or_else(|error| error, |_| "nothing".to_owned());
            if !error.replace(&at, "@").contains(expected_error) {
                failures.push(format!("{line}\n  want {expected_error}\n  have {error}"));
            }
        }

        assert!(failures.is_empty(), "{}", failures.join("\n"));
    });
}

fn check(line: &str, expected: &str) {
    let expected: Value = serde_json::from_str(expected).unwrap();
    assert_eq!(body(&line.split_whitespace().collect::<Vec<_>>()).unwrap(), expected, "{line}");
}

#[test]
fn minimal_service_spec_matches_docker() {
    check("--name web nginx", include_str!("../../../../../core/engine-json/src/payloads/web.json"));
    check(
        "--name j --mode replicated-job --replicas 5 --max-concurrent 2 --no-healthcheck alpine",
        include_str!("../../../../../core/engine-json/src/payloads/j.json"),
    );
    check(
        "--name gj --mode global-job alpine",
        include_str!("../../../../../core/engine-json/src/payloads/gj.json"),
    );
    check(
        "--name g --mode global --restart-condition any alpine",
        include_str!("../../../../../core/engine-json/src/payloads/g.json"),
    );
}

#[test]
fn spec_with_all_flags_matches_docker() {
    let line = "--name full -l a=b --container-label c=d --mode replicated --replicas 3 -u 1000:1000 \
        --group 20 -w /w -e A=1 -e B=2 --hostname h -t --init --read-only --stop-signal SIGINT --stop-grace-period 3s \
        --cap-add NET_ADMIN --cap-drop CHOWN --sysctl net.core.somaxconn=5 --ulimit nofile=10:20 --oom-score-adj 5 \
        --mount type=volume,source=v,target=/v,volume-nocopy,volume-label=x=y,volume-driver=local,volume-opt=o=1 \
        --mount type=bind,source=/tmp,target=/b,readonly,bind-propagation=rshared \
        --mount type=tmpfs,target=/t,tmpfs-size=10m,tmpfs-mode=1700 --health-cmd true --health-interval 3s \
        --health-timeout 2s --health-retries 3 --health-start-period 1s --health-start-interval 500ms --dns 8.8.8.8 \
        --dns-option ndots:1 --dns-search x.y --host a:1.2.3.4 --endpoint-mode vip -p 8080:80 -p 53:53/udp \
        -p published=9,target=10,mode=host -p 7000-7002:7000-7002 --limit-cpu 0.5 --limit-memory 64m --limit-pids 10 \
        --reserve-cpu .1 --reserve-memory 32m --generic-resource gpu=1 --constraint node.role==worker \
        --placement-pref spread=node.labels.rack --replicas-max-per-node 2 --restart-condition on-failure \
        --restart-delay 1s --restart-max-attempts 3 --restart-window 10s --update-parallelism 2 --update-delay 1s \
        --update-failure-action rollback --update-max-failure-ratio .1 --update-monitor 2s --update-order start-first \
        --rollback-parallelism 0 --rollback-delay 1s --rollback-failure-action continue \
        --rollback-max-failure-ratio 0.5 --rollback-monitor 2s --rollback-order start-first --log-driver json-file \
        --log-opt max-size=1m";
    let mut words: Vec<&str> = line.split_whitespace().collect();
    words.extend(["--entrypoint", "sh -c", "alpine", "a", "b", "c"]);
    let expected: Value =
        serde_json::from_str(include_str!("../../../../../core/engine-json/src/payloads/full.json")).unwrap();

    assert_eq!(body(&words).unwrap(), expected);
}

/// Docker sends `pause` and `stop-first` instead.
#[test]
fn update_flag_leaves_the_other_settings_to_the_managers() {
    let config = |flag: &str| body(&[flag, "x"]).unwrap()["UpdateConfig"].clone();

    assert_eq!(
        config("--update-parallelism=0"),
        json!({"Parallelism": 0, "MaxFailureRatio": 0, "Order": ""})
    );
    assert_eq!(
        config("--update-delay=1ns"),
        json!({"Parallelism": 1, "DefaultParallelism": true, "Delay": 1, "MaxFailureRatio": 0, "Order": ""})
    );
}

#[test]
fn one_flag_of_a_group_sets_the_defaults_of_the_group() {
    let update = |words: &[&str], field: &str| body(words).unwrap()[field].clone();

    assert_eq!(
        update(&["--restart-window", "5s", "x"], "TaskTemplate")["RestartPolicy"],
        json!({"Condition": "any", "Delay": 5_000_000_000_i64, "MaxAttempts": 0, "Window": 5_000_000_000_i64})
    );
    assert_eq!(
        update(&["--stop-grace-period", "0s", "--health-retries", "2", "x"], "TaskTemplate")["ContainerSpec"],
        json!({"Image": "x:latest", "Init": false, "StopGracePeriod": 0, "Healthcheck": {"Retries": 2},
            "DNSConfig": {}})
    );
    assert_eq!(update(&["--replicas", "0", "x"], "Mode"), json!({"Replicated": {"Replicas": 0}}));
}

#[test]
fn arguments_after_the_image_belong_to_the_container() {
    let body = body(&["nginx", "--name", "x", "-e", "y"]).unwrap();

    assert_eq!(body["TaskTemplate"]["ContainerSpec"]["Args"], json!(["--name", "x", "-e", "y"]));
    assert_eq!(body.get("Name"), None);
}

#[test]
fn flags_can_be_switched_off() {
    for (words, init) in
        [(vec!["--init", "x"], true), (vec!["--init=false", "x"], false), (vec!["-t", "x"], false)]
    {
        assert_eq!(body(&words).unwrap()["TaskTemplate"]["ContainerSpec"]["Init"], json!(init), "{words:?}");
    }
}

#[test]
fn invalid_flags_are_reported_before_any_request() {
    for (words, expected_error) in [
        (vec!["--nope", "x"], "--nope"),
        (vec![], "required"),
        (vec!["-p", "a:b", "x"], "invalid containerPort: b"),
        (vec!["--mode", "global", "--replicas", "3", "x"], "replicas can only be used with replicated"),
        (vec!["--mode", "global-job", "--update-delay", "1s", "x"], "not supported for jobs"),
        (vec!["--no-healthcheck", "--health-cmd", "true", "x"], "--no-healthcheck conflicts"),
        (vec!["--limit-memory", "lots", "x"], "invalid size"),
        (vec!["--update-delay", "5", "x"], "missing unit"),
        (vec!["--max-concurrent", "2", "x"], "replicated-job mode"),
        (vec!["--replicas", "-1", "x"], "-1"),
    ] {
        let error = body(&words).unwrap_err();

        assert!(error.contains(expected_error), "{words:?}: {error}");
    }
}

#[test]
fn port_proxy_options_are_stored_in_labels() {
    let body =
        body(&["-l", "a=b", "-p", "published=80,target=8080,app_protocol=http", "-p", "90:90", "nginx"])
            .unwrap();

    assert_eq!(body["Labels"], json!({"a": "b", "drover.port.8080.app_protocol": "http"}));
    assert_eq!(body["EndpointSpec"]["Ports"].as_array().unwrap().len(), 2);
}
