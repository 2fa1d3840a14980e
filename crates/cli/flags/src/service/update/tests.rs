//! Compares updated specs to those that the docker CLI 28.2.2 sends for the same flags.

use std::path::Path;

use crate::captured::{apply_merge_patch, difference, rows, words};
use clap::Parser;
use serde_json::{Value, json};

use super::*;

/// Each line starts with the name of the service that is updated.
const CHANGED: &str = include_str!("../captured/changed.tsv");
const REFUSED: &str = include_str!("../captured/refused.tsv");
const PLAIN: &str = include_str!("../../../../../core/engine-json/src/payloads/web.json");
const FULL: &str = include_str!("../../../../../core/engine-json/src/payloads/full.json");

#[derive(Debug, Parser)]
struct Program {
    #[command(flatten)]
    change: UpdateFlags,
}

fn edited(line: &str, before: &str) -> Value {
    changed(line, before).unwrap()
}

fn changed(line: &str, before: &str) -> Result<Value, String> {
    let words = words(line, Path::new("/"));
    let words = std::iter::once("update".to_owned()).chain(words.into_iter().filter(|_| !line.is_empty()));
    let program = Program::try_parse_from(words).map_err(|error| error.to_string())?;
    let mut spec: ServiceSpec = engine_json::decode(before.as_bytes()).unwrap();
    let variable = |name: &str| (name == "HOME").then(|| "/root".to_owned());
    program.change.apply(&mut spec, &variable).map_err(|error| error.to_string())?;
    Ok(serde_json::to_value(spec).unwrap())
}

/// Splits a line into the flags and the spec of the service.
fn split_line(line: &str) -> (&str, &str) {
    match line.split_once(' ').unwrap_or((line, "")) {
        ("plain", flags) => (flags, PLAIN),
        (_, flags) => (flags, FULL),
    }
}

#[test]
fn update_for_each_flag_matches_docker() {
    let mut failures = Vec::new();

    for (line, change) in rows(CHANGED) {
        let (flags, before) = split_line(line);
        let docker = apply_merge_patch(serde_json::from_str(before).unwrap(), change);
        failures.extend(difference(line, &docker, changed(flags, before)));
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn parallelism_of_one_replaces_an_omitted_one() {
    let omitted = edited("--update-monitor 1s", PLAIN);

    let explicit = edited("--update-parallelism 1", &omitted.to_string());

    assert_eq!(omitted["UpdateConfig"]["DefaultParallelism"], true);
    assert_eq!(explicit["UpdateConfig"]["DefaultParallelism"], false);
}

#[test]
fn validation_errors_match_docker() {
    for (line, expected_error) in
        rows(REFUSED).filter_map(|(line, says)| Some((line.strip_prefix("update ")?, says)))
    {
        let (flags, before) = split_line(line);

        let error = changed(flags, before).unwrap_err();

        assert!(error.contains(expected_error), "{line}: {error}");
    }
}

#[test]
fn update_preserves_unrelated_fields() {
    for before in [
        include_str!("../../../../../core/engine-json/src/payloads/full.json"),
        r#"{"Name":"x","Labels":{},"TaskTemplate":{"ContainerSpec":{"Image":"i"},"ForceUpdate":0},"Mode":{"Replicated":{"Replicas":1}}}"#,
    ] {
        let mut expected: Value = serde_json::from_str(before).unwrap();
        expected["Labels"]["q"] = json!("r");

        assert_eq!(edited("--label-add q=r", before), expected);
    }
}

#[test]
fn item_removed_and_added_in_one_update_is_present() {
    let after = edited(
        "--mount-rm /v --mount-add source=w,target=/v --generic-resource-rm gpu --generic-resource-add gpu=3 \
         --log-opt max-file=3",
        FULL,
    );

    let task = &after["TaskTemplate"];
    assert_eq!(task["ContainerSpec"]["Mounts"][2], json!({"Type": "volume", "Source": "w", "Target": "/v"}));
    assert_eq!(task["Resources"]["Reservations"]["GenericResources"][0]["DiscreteResourceSpec"]["Value"], 3);
    assert_eq!(task["LogDriver"]["Options"], json!({"max-file": "3", "max-size": "1m"}));
}

#[test]
fn devices_and_privileges_are_added_and_removed_as_container_labels() {
    let labels = |line: &str, before: &Value| {
        let after = edited(line, &before.to_string());
        (after["TaskTemplate"]["ContainerSpec"]["Labels"].clone(), after)
    };
    let plain = serde_json::from_str(PLAIN).unwrap();

    let (with_devices, after) =
        labels("--privileged --device-add /dev/fuse --device-add /dev/kvm:rw", &plain);
    let (changed, after) = labels("--device-rm /dev/fuse --device-add /dev/kvm:/dev/k", &after);
    let (removed, _) = labels("--privileged=false --device-rm /dev/kvm", &after);

    assert_eq!(with_devices, json!({"drover.devices": "/dev/fuse,/dev/kvm:rw", "drover.privileged": "true"}));
    assert_eq!(changed, json!({"drover.devices": "/dev/kvm:/dev/k", "drover.privileged": "true"}));
    assert_eq!(removed, Value::Null);
}

#[test]
fn port_proxy_labels_are_added_and_removed_with_the_port() {
    let before = r#"{"Name":"x","Labels":{"a":"b","drover.port.80.app_protocol":"http","drover.port.81.app_protocol":"http"},
        "TaskTemplate":{"ContainerSpec":{"Image":"i"}},"Mode":{"Replicated":{"Replicas":1}},
        "EndpointSpec":{"Mode":"vip","Ports":[{"Protocol":"tcp","TargetPort":80,"PublishedPort":80,"PublishMode":"ingress"}]}}"#;

    let removed = edited("--publish-rm 80", before);
    let added = edited("--publish-add published=90,target=90,proxy_protocol=v1", before);
    let moved = edited("--publish-rm 80 --publish-add published=8080,target=80,app_protocol=tcp", before);
    let published_twice = edited("--publish-add 8080:80", before);
    let published_once = edited("--publish-rm 8080:80", &published_twice.to_string());

    assert_eq!(removed["Labels"], json!({"a": "b", "drover.port.81.app_protocol": "http"}));
    assert_eq!(added["Labels"]["drover.port.90.proxy_protocol"], "v1");
    assert_eq!(added["Labels"]["drover.port.80.app_protocol"], "http");
    assert_eq!(moved["Labels"]["drover.port.80.app_protocol"], "tcp");
    assert_eq!(moved["EndpointSpec"]["Ports"][0]["PublishedPort"], 8080);
    assert_eq!(published_once["EndpointSpec"]["Ports"].as_array().unwrap().len(), 1);
    assert_eq!(published_once["Labels"]["drover.port.80.app_protocol"], "http");
}

#[test]
fn fencing_timeout_is_a_label() {
    let label = |spec: Value| spec["Labels"]["drover.fencing.timeout"].clone();
    let fenced = edited("--fencing-timeout 30s", PLAIN).to_string();

    for (flags, expected) in [
        ("--force", json!("30s")),
        ("--fencing-timeout 1.5m", json!("1m30s")),
        ("--fencing-timeout 5.5s", json!("5500ms")),
        ("--fencing-timeout 0", Value::Null),
    ] {
        assert_eq!(label(edited(flags, &fenced)), expected, "{flags}");
    }
    for value in ["4s", "25h", "-30s"] {
        let error = changed(&format!("--fencing-timeout {value}"), PLAIN).unwrap_err();
        assert!(error.contains("use 5s to 24h"), "{value}: {error}");
    }
}

#[test]
fn swap_settings_stay_until_they_are_changed() {
    let before = edited("--limit-memory 64m --memory-swap 1k --memory-swappiness 0", PLAIN).to_string();

    for (flags, expected) in [
        ("--limit-memory 32m", json!([1024, 0])),
        ("--memory-swap 0 --memory-swappiness 100", json!([0, 100])),
        ("--memory-swap -1 --memory-swappiness -1", json!([-1, null])),
        ("--limit-memory 0", json!([null, 0])),
    ] {
        let resources = &edited(flags, &before)["TaskTemplate"]["Resources"];

        assert_eq!(json!([resources["SwapBytes"], resources["MemorySwappiness"]]), expected, "{flags}");
    }
}

#[test]
fn autoscaling_is_turned_off_with_its_settings() {
    let scaled = edited("--autoscale 2..20 --autoscale-target cpu=1 --max-concurrency 4", PLAIN).to_string();

    let labels = edited("--autoscale none", &scaled)["Labels"].to_string();

    assert!(labels.contains("max_concurrency") && !labels.contains("autoscale"), "{labels}");
    assert!(changed("--autoscale 5..2", PLAIN).unwrap_err().contains("above the maximum"));
}

#[test]
fn host_addresses_change_only_when_they_are_named() {
    let before = r#"{"Name":"x","Labels":{"drover.port.80.host_ip":"127.0.0.1"},
        "TaskTemplate":{"ContainerSpec":{"Image":"i"}},"Mode":{"Replicated":{"Replicas":1}},
        "EndpointSpec":{"Ports":[{"Protocol":"tcp","TargetPort":80,"PublishedPort":81,"PublishMode":"ingress"}]}}"#;

    for (flags, label, count) in [
        ("--publish-add 81:80", Some("127.0.0.1"), 1),
        ("--publish-add 82:80", Some("127.0.0.1"), 2),
        ("--publish-add 127.0.0.2:81:80 --publish-add [::1]:81:80", Some("127.0.0.2,::1"), 1),
        ("--publish-add 0.0.0.0:82:80", Some("127.0.0.1:81/tcp,0.0.0.0:82/tcp"), 2),
        ("--publish-add target=80,host_ip=::1", Some("[::1]:0/tcp,127.0.0.1:81/tcp"), 2),
        ("--publish-add 0.0.0.0:81:80", None, 1),
        ("--publish-rm 80", None, 0),
    ] {
        let spec = edited(flags, before);

        assert_eq!(spec["Labels"]["drover.port.80.host_ip"].as_str(), label, "{flags}");
        assert_eq!(spec["EndpointSpec"]["Ports"].as_array().map_or(0, Vec::len), count, "{flags}");
    }
}
