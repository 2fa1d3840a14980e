use control::CertificateSource::{Ordered, Provided};
use control::{CertificateSources, Error, Rotation, route_statuses};
use model::{
    Certificate, IssuedCertificate, RevocationReason, SecretData, SecretKind, SecretSpec, Timestamp,
};
use store::Change;

use crate::routes::{clock, create_certificate, labeled, set_settings};
use crate::support::Cluster;

async fn set(cluster: &Cluster, setting: &str, value: &str) -> Result<(), Error> {
    let mut settings = (**cluster.view().cluster().unwrap()).clone();
    settings.spec.labels.insert(format!("drover.acme.{setting}"), value.into());
    cluster.control.update_cluster(settings.meta.version, settings.spec, Rotation::default()).await
}

async fn with_dns_secret() -> Cluster {
    let cluster = Cluster::with_clock(clock).await;
    let data = SecretData("provider=cloudflare\ntoken=a".into());
    let spec = SecretSpec { name: "dns".into(), data, ..SecretSpec::default() };
    cluster.control.create_secret(SecretKind::Secret, spec).await.unwrap();
    cluster
}

/// Stores an ordered certificate, and returns the end of its validity.
async fn issue(cluster: &Cluster, name: &str) -> Timestamp {
    let not_after = Timestamp::from_seconds(1_100_000_000);
    let issued = Some(IssuedCertificate { not_after, ..Default::default() });
    cluster.put(vec![Change::Put(Certificate { issued, ..Certificate::new(name) }.into())]).await;
    not_after
}

#[track_caller]
fn is_refused<T: std::fmt::Debug>(result: Result<T, Error>, expected: &str) {
    let error = result.unwrap_err();
    assert!(error.message.contains(expected), "{error}");
}

#[tokio::test]
async fn host_that_a_provided_certificate_covers_needs_no_order() {
    for (pattern, stack, expected) in [
        ("*.own.org", "", Provided("*.own.org")),
        ("*", "", Provided("*")),
        ("*", "com.docker.stack.namespace=other", Ordered("a.own.org")),
    ] {
        let cluster = Cluster::with_clock(clock).await;
        create_certificate(&cluster, "own", "*.own.org", 2030).await;
        let labels = format!("route={pattern} route.certificate=own.crt,own.key {stack}");
        cluster.control.create_service(labeled("owner", &labels)).await.unwrap();
        cluster.control.create_service(labeled("web", "route=a.own.org,b.a.own.org")).await.unwrap();
        let view = cluster.view();

        let [valid, expired] = [clock(), Timestamp(i64::MAX)].map(|now| CertificateSources::new(&view, now));

        assert_eq!(
            [valid.source("a.own.org"), valid.source("b.a.own.org")],
            [expected, Ordered("b.a.own.org")]
        );
        assert_eq!(expired.source("a.own.org"), Ordered("a.own.org"));
        assert_eq!(route_statuses(&view, clock())[1].expires_at.is_some(), stack.is_empty());
        assert_eq!(cluster.control.renew_certificate("a.own.org").await.is_err(), stack.is_empty());
    }
}

#[tokio::test]
async fn staging_wildcard_does_not_replace_a_provided_certificate() {
    let cluster = with_dns_secret().await;
    create_certificate(&cluster, "own", "a.own.org", 2030).await;
    cluster
        .control
        .create_service(labeled("owner", "route=* route.certificate=own.crt,own.key"))
        .await
        .unwrap();
    cluster.control.create_service(labeled("web", "route=a.own.org,b.own.org")).await.unwrap();
    set(&cluster, "dns", "*.own.org=dns").await.unwrap();

    for (directory, expected) in [("https://ca.test", "*.own.org"), ("https://staging.test", "b.own.org")] {
        set(&cluster, "directory", directory).await.unwrap();
        let view = cluster.view();

        let sources = CertificateSources::new(&view, clock());

        assert_eq!(sources.ordered().collect::<Vec<_>>(), [expected]);
    }
    is_refused(cluster.control.renew_certificate("*.own.org").await, "staging server");
}

#[tokio::test]
async fn status_and_renewal_concern_the_certificate_that_nodes_serve() {
    for (pattern, served) in [("*.own.org", "a.own.org"), ("*", "*.own.org")] {
        let cluster = with_dns_secret().await;
        set(&cluster, "dns", "*.own.org=dns").await.unwrap();
        create_certificate(&cluster, "own", "*.own.org", 2030).await;
        let labels = format!("route={pattern} route.certificate=own.crt,own.key");
        cluster.control.create_service(labeled("owner", &labels)).await.unwrap();
        cluster.control.create_service(labeled("web", "route=a.own.org")).await.unwrap();

        let end = issue(&cluster, served).await;

        assert_eq!(route_statuses(&cluster.view(), clock())[1].expires_at, Some(end), "{pattern}");
        assert_eq!(cluster.control.renew_certificate("a.own.org").await.unwrap(), served);
    }
}

#[tokio::test]
async fn revoked_certificate_that_cannot_be_replaced_is_reported() {
    let cluster = Cluster::with_clock(clock).await;
    cluster.control.create_service(labeled("web", "route=a.org")).await.unwrap();
    issue(&cluster, "a.org").await;
    set(&cluster, "directory", "none").await.unwrap();

    cluster.control.revoke_certificate("a.org", RevocationReason::Unspecified).await.unwrap();

    let text = route_statuses(&cluster.view(), clock())[0].problems[0].text.clone();
    assert!(text.contains("still served after `route revoke`"), "{text}");
}

#[tokio::test]
async fn routers_of_traefik_use_the_certificates_of_other_routes() {
    let cluster = Cluster::with_clock(clock).await;
    create_certificate(&cluster, "own", "a.own.org", 2030).await;
    set_settings(&cluster, &[label::TRAEFIK_LABELS.name]).await.unwrap();
    for (name, rule) in [("any", "HostRegexp(`^t[0-9]+.own.org$`)"), ("web", "Host(`a.own.org`)")] {
        let router = format!("traefik.http.routers.{name}");
        let port = format!("traefik.http.services.{name}.loadbalancer.server.port=80");
        let labels = format!("traefik.enable=true {router}.rule={rule} {router}.tls=true {port}");
        cluster.control.create_service(labeled(name, &labels)).await.unwrap();
    }

    let labels = "route=https://a.own.org/.certificate route.certificate=own.crt,own.key";
    cluster.control.create_service(labeled("owner", labels)).await.unwrap();

    let view = cluster.view();
    let statuses = route_statuses(&view, clock());
    let of = |name: &str| statuses.iter().find(|it| it.service.spec.name == name).unwrap();
    assert!(of("web").expires_at.is_some());
    assert!(of("any").problems[0].text.contains("that no other certificate covers"));
}

#[tokio::test]
async fn secrets_of_the_settings_are_checked_and_kept() {
    let cluster = with_dns_secret().await;

    is_refused(set(&cluster, "dns", "a.org=other").await, "does not exist");
    is_refused(set(&cluster, "eab", "dns").await, "KEY_ID:HMAC_KEY");
    set(&cluster, "dns", "a.org=dns").await.unwrap();
    is_refused(cluster.control.remove_secret(SecretKind::Secret, "dns").await, "in use by the cluster");
}

#[tokio::test]
async fn wildcard_route_needs_a_provider() {
    let cluster = with_dns_secret().await;
    let create = |name, labels| cluster.control.create_service(labeled(name, labels));

    is_refused(create("web", "route=*.a.org").await, "--acme-dns");
    set(&cluster, "dns", "a.org=dns").await.unwrap();
    create("web", "route=*.a.org,b.a.org").await.unwrap();

    assert_eq!(cluster.control.renew_certificate("b.a.org").await.unwrap(), "*.a.org");
    is_refused(
        cluster.control.revoke_certificate("b.a.org", RevocationReason::Unspecified).await,
        "'*.a.org'",
    );
}

#[tokio::test]
async fn pending_revocations_are_limited() {
    let cluster = Cluster::with_clock(clock).await;
    cluster.put(vec![Change::Put(Certificate::new("a.org").into())]).await;

    for number in [0, 0].into_iter().chain(1..=10) {
        let mut certificate = (**cluster.view().certificates().next().unwrap()).clone();
        certificate.issued =
            Some(IssuedCertificate { not_after: Timestamp(i64::MAX - number), ..Default::default() });
        cluster.put(vec![Change::Put(certificate.into())]).await;

        let result = cluster.control.revoke_certificate("a.org", RevocationReason::Unspecified).await;

        assert_eq!(result.is_ok(), number < 10, "{result:?}");
    }
}

#[tokio::test]
async fn key_compromise_revokes_a_certificate_that_is_no_longer_served() {
    let cluster = Cluster::with_clock(clock).await;
    let replaced = vec![IssuedCertificate { not_after: Timestamp(i64::MAX), ..Default::default() }];
    cluster.put(vec![Change::Put(Certificate { replaced, ..Certificate::new("a.org") }.into())]).await;

    cluster.control.revoke_certificate("a.org", RevocationReason::Unspecified).await.unwrap_err();
    cluster.control.revoke_certificate("a.org", RevocationReason::KeyCompromise).await.unwrap();

    let stored = (**cluster.view().certificates().next().unwrap()).clone();
    assert_eq!((stored.revocations.len(), stored.replaced.len()), (1, 0));
}
