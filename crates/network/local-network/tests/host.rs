//! Networks of a host on the real kernel; the host is a network namespace. Needs root.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use std::process::Command;

use engine_json::NetworkCreate;
use local_network::{Error, ErrorKind, LocalNetworks};
use network::{Attachment, LocalAttachment, LocalEndpoint, Network};

/// Set in the process that runs in its own network namespace.
const APART: &str = "DROVER_TEST_APART";

/// Runs the named test again in a process with its own network namespace; returns `true` in that process.
fn is_apart(name: &str) -> bool {
    if std::env::var_os(APART).is_some() {
        return true;
    }
    let own = std::env::current_exe().unwrap();
    let mut command = Command::new("unshare");
    let command = command.arg("--net").arg(own).args(["--exact", name, "--nocapture"]).env(APART, "1");
    assert!(command.status().unwrap().success(), "root is needed, and the lines above say what failed");
    false
}

/// Runs a program on this host and returns its output.
fn say(command: &str) -> String {
    let mut command = command.split(' ');
    let output = Command::new(command.next().unwrap()).args(command).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The files of a host; dropping it unmounts its namespaces.
struct Host {
    dir: tempfile::TempDir,
}

impl Host {
    /// Opens the networks as the daemon does.
    async fn open(&self) -> (Network, LocalNetworks) {
        let config = network::Config::new(self.dir.path().join("run"), None);
        let network = Network::open(config).unwrap();
        let locals = LocalNetworks::open(self.dir.path().join("networks"), network.clone()).await.unwrap();
        (network, locals)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let namespaces = std::fs::read_dir(self.dir.path().join("run/netns"));
        for entry in namespaces.into_iter().flatten().flatten() {
            let _ = Command::new("umount").arg("-l").arg(entry.path()).status();
        }
    }
}

fn create_request(body: &str) -> NetworkCreate {
    engine_json::decode(body.as_bytes()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn networks_are_created_found_persisted_and_removed() {
    if !is_apart("networks_are_created_found_persisted_and_removed") {
        return;
    }
    // An address in the second default subnet.
    say("ip link set lo up");
    say("ip addr add 172.18.5.1/24 dev lo");
    let host = Host { dir: tempfile::tempdir().unwrap() };
    let (network, locals) = host.open().await;

    let front = locals.create(create_request(r#"{"Name":"front"}"#)).await.unwrap();
    let id = front.inspect.id.clone();
    let own = create_request(r#"{"Name":"own","Options":{"com.docker.network.bridge.name":"mine0"}}"#);
    let own = locals.create(own).await.unwrap();
    // The first default subnet belongs to the host's own bridge, and the host has an address in the second.
    let subnets = [&front, &own].map(|one| one.subnet().unwrap().to_string());
    assert_eq!(subnets, ["172.19.0.0/16", "172.20.0.0/16"]);
    for (body, kind) in [
        (r#"{"Name":"front"}"#, ErrorKind::Conflict),
        (r#"{"Name":"n","Options":{"com.docker.network.bridge.name":"mine0"}}"#, ErrorKind::Forbidden),
        (r#"{"Name":"n","Options":{"com.docker.network.bridge.name":"lo"}}"#, ErrorKind::Forbidden),
        (r#"{"Name":"n","IPAM":{"Config":[{"Subnet":"172.19.7.0/24"}]}}"#, ErrorKind::Forbidden),
        (r#"{"Name":"n","Driver":"macvlan","Options":{"parent":"nowhere"}}"#, ErrorKind::Invalid),
    ] {
        let refused = locals.create(create_request(body)).await.unwrap_err();
        assert_eq!(refused.kind(), kind, "{body}: {refused}");
    }
    for id_or_name in [id.as_str(), "front", &id[..9]] {
        assert_eq!(
            locals.find(id_or_name).map(|found| found.inspect.id.clone()),
            Some(id.clone()),
            "{id_or_name}"
        );
    }
    assert!(locals.find("").is_none());
    assert_eq!(std::fs::read_dir(host.dir.path().join("networks")).unwrap().count(), 2);

    drop((locals, network));
    say("ip link del mine0");
    let (network, locals) = host.open().await;
    let names: Vec<_> = locals.all().iter().map(|definition| definition.inspect.name.clone()).collect();
    assert_eq!(names, ["front", "own"]);
    assert!(say("ip -br link").contains("mine0"));

    network.attach("c1", &Attachment::default()).await.unwrap();
    let endpoints = vec![LocalEndpoint { network: id.clone(), ..LocalEndpoint::default() }];
    network.attach_local("c1", &LocalAttachment { endpoints, ..LocalAttachment::default() }).await.unwrap();
    let in_use = locals.remove(&id).await.unwrap_err();
    assert_eq!(in_use, Error::InUse { network: "front".into(), containers: vec!["c1".into()] });
    network.detach("c1").await.unwrap();
    for definition in locals.all() {
        locals.remove(&definition.inspect.id).await.unwrap();
    }
    assert_eq!(locals.remove(&id).await.unwrap_err().kind(), ErrorKind::NotFound);
    let links = say("ip -br link");
    assert!(!links.contains("mine0") && !links.contains("br-"), "{links}");
    assert_eq!(std::fs::read_dir(host.dir.path().join("networks")).unwrap().count(), 0);
}
