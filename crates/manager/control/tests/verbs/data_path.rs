use control::{Error, Rotation};
use model::{Encryption, EncryptionPhase, NetworkSpec, Protocol};
use store::Change;

use crate::support::{Cluster, spec};

const SETTING: &str = label::DATA_PATH_ENCRYPTION.name;
const PORT: &str = label::DATA_PATH_ENCRYPTION_PORT.name;

fn object(cluster: &Cluster) -> model::Cluster {
    (**cluster.view().cluster().unwrap()).clone()
}

/// Sends one label, as a client of Docker does.
async fn set(cluster: &Cluster, name: &str, value: &str) -> Result<(), Error> {
    let mut current = object(cluster);
    let update = model::LabelUpdate::Partial([(name.to_owned(), value.to_owned())].into());
    current.spec.labels = update.apply(&current.spec.labels).into();
    cluster.control.update_cluster(current.meta.version, current.spec, Rotation::default()).await
}

async fn enter(cluster: &Cluster, phase: EncryptionPhase) {
    set(cluster, SETTING, "true").await.unwrap();
    let next = model::Cluster { encryption: Some(Encryption::new(phase, 4790, 1)), ..object(cluster) };
    cluster.put(vec![Change::Put(next.into())]).await;
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, expected: &str) {
    let message = result.unwrap_err().message;
    assert!(message.contains(expected), "{message}");
}

#[tokio::test]
async fn encrypted_network_exists_only_while_the_cluster_is_encrypted() {
    let cluster = Cluster::new().await;
    let driver_opts = [("encrypted".to_owned(), String::new())].into();
    let network =
        NetworkSpec { name: "back".into(), driver: "overlay".into(), driver_opts, ..NetworkSpec::default() };
    enter(&cluster, EncryptionPhase::Sending).await;
    assert_refused(cluster.control.create_network(network.clone()).await, "--data-path-encryption");
    enter(&cluster, EncryptionPhase::Enforced).await;
    let version = object(&cluster).meta.version;

    cluster.control.create_network(network.clone()).await.unwrap();

    assert_ne!(object(&cluster).meta.version, version, "a concurrent update has to conflict");
    assert_refused(set(&cluster, SETTING, "false").await, "remove back");
    cluster.control.remove_network("back").await.unwrap();
    set(&cluster, SETTING, "false").await.unwrap();
    assert_refused(cluster.control.create_network(network).await, "--data-path-encryption");
}

#[tokio::test]
async fn encrypted_option_with_capital_letters_is_refused() {
    let cluster = Cluster::new().await;
    let driver_opts = [("Encrypted".to_owned(), String::new())].into();
    let network =
        NetworkSpec { name: "back".into(), driver: "overlay".into(), driver_opts, ..NetworkSpec::default() };

    assert_refused(cluster.control.create_network(network).await, "did you mean encrypted?");
}

#[tokio::test]
async fn only_an_explicit_setting_switches_encryption_off() {
    let cluster = Cluster::new().await;
    enter(&cluster, EncryptionPhase::Enforced).await;

    set(&cluster, "team", "a").await.unwrap();
    assert_refused(set(&cluster, SETTING, "perhaps").await, "true or false");
    assert_refused(set(&cluster, PORT, "5000").await, "cannot be changed");

    assert_eq!(object(&cluster).requested_tunnel_port(), Some(4790));

    set(&cluster, SETTING, "false").await.unwrap();
    assert_refused(set(&cluster, PORT, "5000").await, "cannot be changed");
}

#[tokio::test]
async fn tunnel_shares_its_port_with_nothing() {
    let cluster = Cluster::new().await;
    let publish = async |port: u16| {
        let mut service = spec(&format!("s{port} publish={port}:53"));
        service.endpoint.ports[0].protocol = Protocol::Udp;
        cluster.control.create_service(service).await.map(drop)
    };
    publish(4790).await.unwrap();

    assert_refused(set(&cluster, SETTING, "true").await, "service s4790 publishes port 4790/udp");
    assert_refused(set(&cluster, PORT, "4789").await, "must differ");
    assert_refused(set(&cluster, PORT, "53").await, "from 1024");
    set(&cluster, PORT, "5001").await.unwrap();
    set(&cluster, SETTING, "true").await.unwrap();
    assert_refused(publish(5001).await, "is reserved");
}

#[tokio::test]
async fn keys_are_replaced_on_request_and_with_the_ca() {
    let cluster = Cluster::new().await;
    let update = async |data_path_keys, ca_force_rotate| {
        let current = object(&cluster);
        let spec = model::ClusterSpec { ca_force_rotate, ..current.spec };
        let rotation = Rotation { data_path_keys, ..Rotation::default() };
        cluster.control.update_cluster(current.meta.version, spec, rotation).await?;
        Ok(object(&cluster).tunnel().unwrap().next_key_generation)
    };
    assert_refused(update(true, 0).await, "has no keys");
    enter(&cluster, EncryptionPhase::Enforced).await;

    let (requested, with_ca) = (update(true, 0).await.unwrap(), update(false, 1).await.unwrap());

    assert!(Some(1) < requested && requested < with_ca);
    assert_eq!(update(false, 1).await, Ok(with_ca));
}
