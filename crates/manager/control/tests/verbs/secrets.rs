use control::{Error, ErrorKind};
use model::{SecretData, SecretId, SecretKind, SecretMount, SecretSpec, ServiceSpec, Version};

use crate::releases::{deployed, release, request};
use crate::support::{Cluster, spec};

const SECRET: SecretKind = SecretKind::Secret;

fn named(name: &str) -> SecretSpec {
    SecretSpec { name: name.into(), data: SecretData(b"hunter2".to_vec()), ..SecretSpec::default() }
}

fn with(mut service: ServiceSpec, kind: SecretKind, id: SecretId, name: &str) -> ServiceSpec {
    let (name, target) = (name.to_owned(), name.to_owned());
    let reference = SecretMount { kind, id, name, target, uid: 0, gid: 0, mode: 0o444 };
    service.task.container.secrets.push(reference);
    service
}

fn error_of<T: std::fmt::Debug>(refused: Result<T, Error>) -> (ErrorKind, String) {
    let error = refused.unwrap_err();
    (error.kind, error.message)
}

#[tokio::test]
async fn secrets_and_configs_have_separate_namespaces() {
    let cluster = Cluster::new().await;
    let control = &cluster.control;

    let id = control.create_secret(SECRET, named("key")).await.unwrap();
    control.create_secret(SecretKind::Config, named("key")).await.unwrap();
    let again = control.create_secret(SECRET, named("KEY")).await;
    let empty = control.create_secret(SECRET, SecretSpec::default()).await;

    assert_eq!(error_of(again), (ErrorKind::AlreadyExists, "secret KEY already exists".into()));
    assert_eq!(error_of(empty), (ErrorKind::Invalid, "name must be provided".into()));
    let prefix = &id.to_string()[..12];
    let missing = control.remove_secret(SecretKind::Config, prefix).await;
    assert_eq!(error_of(missing), (ErrorKind::NotFound, format!("config {prefix} not found")));
    control.remove_secret(SECRET, prefix).await.unwrap();
    assert_eq!(cluster.view().secrets().count(), 1);
}

#[tokio::test]
async fn secret_update_can_change_only_labels() {
    let cluster = Cluster::new().await;
    let control = &cluster.control;
    let id = control.create_secret(SECRET, named("key")).await.unwrap();
    let version = cluster.view().secret(id).unwrap().meta.version;
    let update = async |spec, version| control.update_secret(SECRET, "key", version, spec).await;
    let labels = [("a".to_owned(), "b".to_owned())];

    for other in [named("other"), SecretSpec { data: SecretData(b"x".to_vec()), ..named("key") }] {
        let refused = error_of(update(other, version).await);
        assert_eq!(refused, (ErrorKind::Invalid, "only updates to Labels are allowed".into()));
    }
    let stale = error_of(update(named("key"), Version(1)).await);
    assert_eq!(stale, (ErrorKind::OutOfSequence, "update out of sequence".into()));
    let unsaid = SecretSpec { data: SecretData::default(), labels: labels.clone().into(), ..named("key") };
    update(unsaid, version).await.unwrap();

    let payload = &cluster.view().secret(id).unwrap().spec.clone();
    assert_eq!(*payload, SecretSpec { labels: labels.into(), ..named("key") });
}

#[tokio::test]
async fn used_secrets_cannot_be_removed_and_removed_secrets_cannot_be_used() {
    let cluster = Cluster::new().await;
    let control = &cluster.control;
    let id = control.create_secret(SECRET, named("key")).await.unwrap();
    let web = control.create_service(with(spec("web"), SECRET, id, "key")).await.unwrap();
    control.create_service(with(spec("api"), SECRET, id, "key")).await.unwrap();

    let (kind, text) = error_of(control.remove_secret(SECRET, "key").await);
    assert_eq!(kind, ErrorKind::Invalid);
    let one_way = "secret 'key' is in use by the following services: web, api";
    let other_way = "secret 'key' is in use by the following services: api, web";
    assert!(text == one_way || text == other_way, "{text}");
    control.remove_service("api").await.unwrap();
    let text = error_of(control.remove_secret(SECRET, "key").await).1;
    assert_eq!(text, "secret 'key' is in use by the following service: web");

    let renamed = error_of(control.create_service(with(spec("x"), SECRET, id, "lock")).await);
    assert_eq!(renamed, (ErrorKind::Invalid, "secret not found: lock".into()));
    let of_other_kind =
        error_of(control.create_service(with(spec("x"), SecretKind::Config, id, "key")).await);
    assert_eq!(of_other_kind, (ErrorKind::Invalid, "config not found: key".into()));
    let twice = with(with(spec("x"), SECRET, id, "key"), SECRET, id, "key");
    let twice = error_of(control.create_service(twice).await).1;
    assert_eq!(twice, "secret references 'key' and 'key' have a conflicting target: 'key'");

    // A rollback needs the secret of the previous spec.
    let version = cluster.service("web").meta.version;
    control.update_service(web, version, spec("web")).await.unwrap();
    control.remove_secret(SECRET, "key").await.unwrap();
    let version = cluster.service("web").meta.version;
    let back = error_of(control.rollback_service(web, version).await);
    let text = "service web cannot go back to its previous spec: secret not found: key";
    assert_eq!(back, (ErrorKind::FailedPrecondition, text.into()));
}

#[tokio::test]
async fn invalid_placeholders_are_refused_before_reaching_a_node() {
    let cluster = Cluster::new().await;
    let mut broken = spec("web");
    broken.task.container.env = vec!["A={{.Task.Sloth}}".into()];

    let (kind, text) = error_of(cluster.control.create_service(broken).await);

    assert_eq!(kind, ErrorKind::Invalid);
    assert!(text.starts_with("expanding env failed: ") && text.contains("field Sloth"), "{text}");
}

#[tokio::test]
async fn secret_of_a_queued_release_cannot_be_removed() {
    let cluster = deployed("migrate job image=v1").await;
    let control = &cluster.manager.control;
    let id = control.create_secret(SECRET, named("key")).await.unwrap();
    release(&cluster, "migrate job image=v2").await;
    let mut queued = request("migrate job image=v3");
    queued.steps.push(model::ReleaseStep::put(with(spec("web stack=shop"), SECRET, id, "key")));
    let queued = control.create_release(queued).await.unwrap();

    let text = error_of(control.remove_secret(SECRET, "key").await).1;

    assert_eq!(text, "secret 'key' is in use by the following service: web");
    control.cancel_release("shop", queued.id).await.unwrap();
    control.remove_secret(SECRET, "key").await.unwrap();
}
