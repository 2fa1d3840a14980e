//! The operations of users on services and configs, and the guarantees of their results.

use control::{Control, Error, ErrorKind};
use model::{Labels, Mode, NetworkSpec, SecretData, SecretKind, SecretMount, SecretSpec, ServiceSpec};
use rand::Rng;
use rand::seq::{IndexedRandom, IteratorRandom};
use store::View;

use crate::cluster::Cluster;
use crate::history;
use crate::invariants::SECRET_DATA;

/// The network of services.
pub const CLOSED_NETWORK: &str = "back";
pub const ATTACHABLE_NETWORK: &str = "open";
/// The service that has a secret, and a published port.
pub const WEB: &str = "web";
const SECRET: &str = "password";

/// The services that users create, in the notation of `testkit`.
const SERVICES: [&str; 5] = [
    "web x2 defaults publish=80:80 on=back delay=0s on-failure=continue monitor=0s drover.rebalance=true",
    "api x2 publish=81:80 order=start-first delay=0s on-failure=continue monitor=0s",
    "queue x1 on=back delay=1s parallel=2 on-failure=continue monitor=0s",
    "edge x2 host=8080:80 delay=0s on-failure=continue monitor=0s",
    "agent global delay=0s parallel=0 on-failure=continue monitor=0s",
];

/// Creates the networks, the secret and the first service.
pub async fn create_objects(control: Control) {
    for (name, attachable) in [(CLOSED_NETWORK, false), (ATTACHABLE_NETWORK, true)] {
        let spec =
            NetworkSpec { name: name.into(), driver: "overlay".into(), attachable, ..NetworkSpec::default() };
        control.create_network(spec).await.expect("a network can be created");
    }
    control.create_secret(SecretKind::Secret, secret_spec(SECRET)).await.expect("a secret can be created");
    control
        .create_service(service_spec(&control.view(), SERVICES[0]))
        .await
        .expect("a service can be created");
}

/// Starts a random operation on a random manager.
pub fn start_operation(cluster: &mut Cluster) {
    let view = history::with(|history| history.latest_view());
    let existing =
        view.services().choose(&mut cluster.rng).map_or(WEB.into(), |service| service.spec.name.clone());
    match cluster.rng.random_range(0..20) {
        0..6 => start_write(cluster),
        6..12 => cluster.on_manager(|control| async move { drop(read(&control).await) }),
        12..14 => {
            let spec = service_spec(&view, SERVICES.choose(&mut cluster.rng).expect("there are services"));
            cluster.on_manager(|control| async move {
                log("create a service", control.create_service(spec).await)
            });
        }
        14..17 => {
            let count = cluster.rng.random_range(0..5);
            cluster.on_manager(|control| update(control, existing, move |spec| scale(spec, count)));
        }
        17..19 => cluster.on_manager(|control| update(control, existing, |spec| spec.task.force_update += 1)),
        _ if existing == WEB => {}
        _ => cluster.on_manager(|control| async move {
            log("remove a service", control.remove_service(&existing).await)
        }),
    }
}

/// Creates a service with a host port, and with more replicas than there are nodes.
pub async fn exhaust_host_port(control: Control) {
    let view = control.view();
    let notation = format!("gateway x{} host=8081:80 delay=0s", view.node_count() + 1);
    log("create a service", control.create_service(service_spec(&view, &notation)).await);
}

/// Starts to create a config on a random manager.
pub fn start_write(cluster: &mut Cluster) {
    let name = format!("config-{:x}", cluster.rng.random::<u64>());
    cluster.on_manager(|control| create_config(control, name));
}

/// Changes the spec of a service, as the command line does.
pub async fn update(control: Control, name: String, change: impl FnOnce(&mut ServiceSpec)) {
    let Some(view) = read(&control).await else { return };
    let Some(service) = view.service_by_name(&name) else { return };
    let mut spec = service.spec.clone();
    change(&mut spec);
    log(
        &format!("update {name} to {:?}", spec.mode),
        control.update_service(service.id, service.meta.version, spec).await,
    );
}

/// Reads the state, and checks that it has everything that any user had seen before.
pub async fn read(control: &Control) -> Option<View> {
    let seen = history::with(|history| history.acknowledged_index);
    let view = control.linearizable_view().await.ok()?;
    assert!(view.index() >= seen, "a read returned index {}, after a user had seen {seen}", view.index());
    acknowledge(view.index());
    Some(view)
}

pub fn log<T>(operation: &str, result: Result<T, Error>) {
    tracing::info!(error = result.err().map(|error| error.message), "simulation: {operation}");
}

async fn create_config(control: Control, name: String) {
    let result = control.create_secret(SecretKind::Config, secret_spec(&name)).await;
    match &result {
        Ok(_) => {
            let index = control.view().index();
            history::with(|history| history.acknowledged_configs.insert(name.clone(), index));
            acknowledge(index);
        }
        // Its name is new, so that only an unknown outcome is a possible error.
        Err(error) => assert_eq!(error.kind, ErrorKind::Unavailable, "{name} was refused: {}", error.message),
    }
    log(&format!("create {name}"), result);
}

fn acknowledge(index: u64) {
    history::with(|history| history.acknowledged_index = history.acknowledged_index.max(index));
}

/// Sets the number of replicas, unless the service is global or a job.
pub fn scale(spec: &mut ServiceSpec, count: u64) {
    if let Mode::Replicated { replicas } = &mut spec.mode {
        *replicas = count;
    }
}

pub fn secret_spec(name: &str) -> SecretSpec {
    SecretSpec {
        name: name.into(),
        labels: Labels::new(),
        data: SecretData(SECRET_DATA.into()),
        is_template: false,
    }
}

fn service_spec(view: &View, notation: &str) -> ServiceSpec {
    let mut spec = testkit::notation::service(notation).spec;
    spec.task.networks.iter_mut().for_each(|network| network.target = CLOSED_NETWORK.into());
    if let Some(secret) = view.secret_by_name(SecretKind::Secret, SECRET).filter(|_| spec.name == WEB) {
        let (kind, id) = (SecretKind::Secret, secret.id);
        let mount =
            SecretMount { kind, id, name: SECRET.into(), target: SECRET.into(), uid: 0, gid: 0, mode: 0o444 };
        spec.task.container.secrets.push(mount);
    }
    spec
}
