use std::collections::BTreeMap;

use control::{Error, Rotation, RouteStatus, route_statuses};
use model::{LabelFormat, Risk, SecretData, SecretKind, SecretSpec, Service, ServiceSpec, Timestamp};
use store::Change;

use crate::support::{Cluster, spec};

/// Returns a spec with labels, in which `route` stands for `drover.route`.
pub fn labeled(words: &str, labels: &str) -> ServiceSpec {
    let labels = labels.split_whitespace().map(|label| label.split_once('=').unwrap());
    let name =
        |name: &str| if name.starts_with("route") { format!("drover.{name}") } else { name.to_owned() };
    ServiceSpec {
        labels: labels.map(|(label, value)| (name(label), value.to_owned())).collect(),
        ..spec(words)
    }
}

async fn update(cluster: &Cluster, spec: ServiceSpec) -> Result<(), Error> {
    let service = cluster.service(&spec.name);
    cluster.control.update_service(service.id, service.meta.version, spec).await
}

/// Creates a service, also if it lacks the protection of another.
async fn create_open(cluster: &Cluster, spec: ServiceSpec) {
    let control = cluster.control.clone().with_accepted_risks([Risk::OpenEntryPoint].into());
    control.create_service(spec).await.unwrap();
}

/// Sets these labels of the cluster, each with the value `true`.
pub async fn set_settings(cluster: &Cluster, labels: &[&str]) -> Result<(), Error> {
    let mut settings = (**cluster.view().cluster().unwrap()).clone();
    let labels = labels.iter().map(|label| ((*label).to_owned(), "true".to_owned())).collect();
    settings.spec.labels = model::LabelUpdate::Partial(labels).apply(&settings.spec.labels).into();
    cluster.control.update_cluster(settings.meta.version, settings.spec, Rotation::default()).await
}

fn problem_texts(status: &RouteStatus<'_>) -> Vec<String> {
    status.problems.iter().map(ToString::to_string).collect()
}

/// Returns the URLs of all routes, each with what is unsafe about it.
fn warnings(cluster: &Cluster) -> BTreeMap<String, String> {
    let view = cluster.view();
    let warning =
        |problems: Vec<String>| problems.into_iter().filter(|it| it.starts_with("unsafe")).collect();
    route_statuses(&view, clock())
        .into_iter()
        .map(|it| (it.route.to_string(), warning(problem_texts(&it))))
        .collect()
}

/// Creates the secrets `NAME.crt` and `NAME.key` for a host, valid until the start of a year.
pub async fn create_certificate(cluster: &Cluster, name: &str, host: &str, year: i32) {
    let (key, mut params) =
        (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::new([host.to_owned()]).unwrap());
    params.not_after = rcgen::date_time_ymd(year, 1, 1);
    for (extension, pem) in [("crt", params.self_signed(&key).unwrap().pem()), ("key", key.serialize_pem())] {
        let spec = SecretSpec {
            name: format!("{name}.{extension}"),
            data: SecretData(pem.into()),
            ..SecretSpec::default()
        };
        cluster.control.create_secret(SecretKind::Secret, spec).await.unwrap();
    }
}

/// A time in the year 2001.
pub fn clock() -> Timestamp {
    Timestamp::from_seconds(1_000_000_000)
}

#[tokio::test]
async fn conflicts_name_the_other_service() {
    let cases = [
        (("a", "route=https://x.test/p"), ("b", "route=https://X.test/p/"), "already in use by service 'a'"),
        (
            ("a", "route=https://x.test route.weight=9"),
            ("b", "route=https://x.test"),
            "give both the option weight",
        ),
        (("a", "route=https://x.test route.weight=9"), ("b", "route=https://x.test route.weight=1"), ""),
        (("a", "route=https://x.test"), ("b", "route=https://x.test/api"), ""),
        (
            ("a", "route=https://x.test/p"),
            ("b", "route=tls://x.test"),
            "with https://x.test/p of service 'a'",
        ),
        (
            ("a publish=80:80", ""),
            ("b", "route=https://x.test"),
            "port 80 cannot be published by service 'a'",
        ),
        (("a publish=80:80", ""), ("b", "route=tls://x.test"), ""),
        (("a", "route=https://x.test"), ("b host=443:80", ""), "the route https://x.test of service 'a'"),
        (("a", ""), ("b publish=80:80", "route=http://x.test"), "port 80 cannot be published by service 'b'"),
    ];
    for ((first, first_labels), (second, second_labels), expected) in cases {
        let cluster = Cluster::new().await;
        cluster.control.create_service(labeled(first, first_labels)).await.unwrap();

        let error = cluster.control.create_service(labeled(second, second_labels)).await.err();

        let message = error.map(|error| error.message).unwrap_or_default();
        assert!(
            message.contains(expected) && message.is_empty() == expected.is_empty(),
            "{second_labels}: {message}"
        );
    }
}

#[tokio::test]
async fn only_one_of_two_concurrent_claims_succeeds() {
    let cases = [
        (("a", "route=https://x.test"), ("b", "route=https://x.test"), "is already in use by service"),
        (("a", "route=https://x.test"), ("b publish=443:443", ""), "port 443 cannot be published"),
    ];
    // Repeated, since the two overlap only in some runs.
    for ((first, first_labels), (second, second_labels), expected) in cases.repeat(8) {
        let cluster = Cluster::new().await;

        let (first, second) = tokio::join!(
            cluster.control.create_service(labeled(first, first_labels)),
            cluster.control.create_service(labeled(second, second_labels)),
        );

        let errors: Vec<Error> = [first, second].into_iter().filter_map(Result::err).collect();
        assert!(matches!(&errors[..], [error] if error.message.contains(expected)), "{errors:?}");
        assert_eq!(cluster.view().services().count(), 1);
    }
}

#[tokio::test]
async fn conflict_between_writes_on_two_managers_is_reported() {
    let cluster = Cluster::new().await;
    for (name, url) in [("a", "http://x.test/p"), ("b", "http://y.test"), ("c", "http://x.test/p/q")] {
        cluster.control.create_service(labeled(name, &format!("route={url}"))).await.unwrap();
    }
    let mut second = cluster.service("b");
    second.spec.labels = cluster.service("a").spec.labels;
    cluster.put(vec![Change::Put(second.into())]).await;

    let view = cluster.view();
    let statuses = route_statuses(&view, clock());

    let problems: BTreeMap<&str, &str> =
        statuses.iter().map(|status| (&*status.service.spec.name, &*status.problems[0].text)).collect();
    assert!(problems["a"].contains("already in use by service 'b'"), "{problems:?}");
    assert!(problems["b"].contains("already in use by service 'a'"), "{problems:?}");
    assert_eq!(problems["c"], "no task is running");
}

#[tokio::test]
async fn only_the_first_route_replaces_tasks() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(spec("web")).await.unwrap();
    let mut versions = Vec::new();

    for labels in ["route=http://a.test", "route=https://b.test route.compress=true", ""] {
        update(&cluster, labeled("web", labels)).await.unwrap();
        versions.push(cluster.service("web").spec_version.0);
    }

    assert_eq!(versions, [2, 2, 3]);
}

#[tokio::test]
async fn rollback_does_not_take_a_route_back_from_another_service() {
    let cluster = Cluster::new().await;
    let id = cluster.control.create_service(labeled("old", "route=http://a.test")).await.unwrap();
    update(&cluster, spec("old")).await.unwrap();
    cluster.control.create_service(labeled("new", "route=http://a.test")).await.unwrap();

    let error = cluster.control.rollback_service(id, cluster.service("old").meta.version).await.unwrap_err();

    assert!(error.message.contains("already in use by service 'new'"), "{error}");
}

#[tokio::test]
async fn certificates_in_secrets_are_checked_and_kept() {
    let cluster = Cluster::with_clock(clock).await;
    create_certificate(&cluster, "a", "*.a.test", 2030).await;
    create_certificate(&cluster, "old", "www.a.test", 2000).await;
    let create = async |host: &str, secrets: &str| {
        let labels = format!("route=https://{host} route.certificate={secrets}");
        cluster.control.create_service(labeled("web", &labels)).await
    };

    for (host, secrets, expected) in [
        ("www.a.test", "a.crt,b.key", "secret b.key not found"),
        ("www.a.test", "a.crt,old.key", "the private key does not belong to the certificate"),
        ("a.test", "a.crt,a.key", "it is for *.a.test, not for a.test"),
        ("www.a.test", "old.crt,old.key", "it has expired"),
    ] {
        let error = create(host, secrets).await.unwrap_err();
        assert_eq!(
            error.message,
            format!("invalid certificate {secrets} of the route https://{host}: {expected}")
        );
    }
    create("www.a.test", "a.crt,a.key").await.unwrap();

    let error = cluster.control.remove_secret(SecretKind::Secret, "a.key").await.unwrap_err();
    assert_eq!(error.message, "secret 'a.key' is in use by the following service: web");
}

#[tokio::test]
async fn labels_of_traefik_count_once_they_are_enabled_and_the_update_is_forced() {
    let cluster = Cluster::new().await;
    let mut web = labeled("web", "traefik.enable=true traefik.http.routers.web.rule=Host(`a.test`)");
    cluster.control.create_service(web.clone()).await.unwrap();
    set_settings(&cluster, &[label::TRAEFIK_LABELS.name]).await.unwrap();

    update(&cluster, web.clone()).await.unwrap();
    assert_eq!(cluster.service("web").spec.endpoint.route_format, None);

    web.task.force_update += 1;
    update(&cluster, web).await.unwrap();
    assert_eq!(cluster.service("web").spec.endpoint.route_format, Some(LabelFormat::Traefik));
}

const RULE: &str = "traefik.http.routers.r.rule";
const AUTH: &str = "traefik.http.routers.r.middlewares=m \
                    traefik.http.middlewares.m.basicauth.users=ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

#[tokio::test]
async fn only_enabled_services_get_routes_from_labels_of_traefik() {
    let cluster = Cluster::new().await;
    set_settings(&cluster, &[label::TRAEFIK_LABELS.name]).await.unwrap();

    for (name, enable) in [("a", "traefik.enable=1"), ("b", ""), ("c", "traefik.enable=0")] {
        let labels = format!("{enable} {RULE}=Host(`{name}`)");
        cluster.control.create_service(labeled(name, &labels)).await.unwrap();
    }

    assert_eq!(warnings(&cluster), [("https://a".to_owned(), String::new())].into());
}

#[tokio::test]
async fn new_mixture_of_labels_is_refused_and_an_existing_one_reported() {
    let cluster = Cluster::new().await;
    let traefik = format!("{RULE}=Host(`a`) {AUTH}");
    cluster.control.create_service(labeled("old", &format!("route=a {traefik}"))).await.unwrap();
    set_settings(&cluster, &[label::TRAEFIK_LABELS.name]).await.unwrap();

    let created = cluster.control.create_service(labeled("new", &format!("route=b {traefik}"))).await;
    let changed = update(&cluster, labeled("old", &format!("route=a,c {traefik}"))).await;
    update(&cluster, labeled("old", &format!("route=a {traefik} version=2"))).await.unwrap();
    let disabled = labeled("off", &format!("route=d {traefik} traefik.enable=false"));
    cluster.control.create_service(disabled).await.unwrap();

    for error in [created.unwrap_err(), changed.unwrap_err()] {
        assert!(error.message.contains("labels of both Drover and Traefik"), "{error}");
    }
    let warnings = warnings(&cluster);
    assert!(warnings["https://a"].contains("no effect") && warnings["https://d"].is_empty(), "{warnings:?}");
}

#[tokio::test]
async fn status_reports_why_a_route_does_not_work() {
    let cluster = Cluster::with_clock(clock).await;
    create_certificate(&cluster, "a", "a.test", 2030).await;
    let labels = "route=https://b.test routes.a=https://a.test routes.a.certificate=a.crt,a.key";
    cluster.control.create_service(labeled("web", labels)).await.unwrap();
    cluster.propose_notation("node busy port-in-use=443").await;
    let view = cluster.view();

    let statuses = route_statuses(&view, Timestamp(i64::MAX));

    let problems: Vec<String> = statuses.iter().map(|status| problem_texts(status).join("; ")).collect();
    assert!(problems[0].starts_with("the certificate has expired"), "{problems:?}");
    assert!(problems[1].starts_with("self-signed certificate: Let's Encrypt issues no"), "{problems:?}");
    for expected in ["node busy cannot listen on port 443", "no task is running"] {
        assert!(problems[1].contains(expected), "{problems:?}");
    }
}

#[tokio::test]
async fn stored_route_without_traefik_enable_is_reported_and_no_rollback_restores_it() {
    let cluster = Cluster::new().await;
    cluster.control.create_service(labeled("a", &format!("{RULE}=Host(`a`)"))).await.unwrap();
    set_settings(&cluster, &[label::TRAEFIK_LABELS.name]).await.unwrap();
    let mut stored = Service::clone(&cluster.service("a"));
    stored.spec.endpoint.route_format = Some(LabelFormat::Traefik);
    cluster.put(vec![Change::Put(stored.into())]).await;

    let before = warnings(&cluster);
    update(&cluster, labeled("a", "traefik.enable=false")).await.unwrap();
    let service = cluster.service("a");
    cluster.control.rollback_service(service.id, service.meta.version).await.unwrap();

    assert!(before["https://a"].contains("served without traefik.enable"), "{before:?}");
    assert_eq!(warnings(&cluster), [].into());
}

#[tokio::test]
async fn unusable_authentication_service_and_a_share_without_it_are_reported() {
    let cluster = Cluster::new().await;
    let open = "route=http://x.test route.weight=1";
    let expect = |text: &str| {
        let problems: String =
            route_statuses(&cluster.view(), clock()).iter().flat_map(problem_texts).collect();
        assert!(problems.contains(text), "{problems}");
    };

    cluster
        .control
        .create_service(labeled("a", &format!("{open} route.forward_auth=http://sso:81")))
        .await
        .unwrap();
    expect("'sso' does not exist");
    cluster.control.create_service(labeled("sso", "route=http://sso.test")).await.unwrap();
    expect("'sso' has no route to its port 81");
    update(&cluster, labeled("sso", "route=http://sso.test route.port=81")).await.unwrap();
    expect("'sso' has no running task");
    create_open(&cluster, labeled("b", open)).await;
    expect("'b' serves http://x.test without the authentication of 'a'");
}

#[tokio::test]
async fn share_of_a_url_without_its_password_is_reported() {
    let open = "route=https://x.test route.weight=1";
    let protected = format!("{open} route.basic_auth=u:{{SHA}}{}=", "A".repeat(27));
    for specs in
        [[labeled("a", &protected), labeled("b", open)], [labeled("b", open), labeled("a", &protected)]]
    {
        let cluster = Cluster::new().await;
        let problems = || {
            route_statuses(&cluster.view(), clock())
                .into_iter()
                .flat_map(|it| problem_texts(&it))
                .collect::<String>()
        };
        let mut warnings = Vec::new();

        for spec in specs {
            warnings.extend(safety::risk_warnings(&cluster.view(), &spec, &safety::RiskFacts::default()));
            create_open(&cluster, spec).await;
        }

        assert!(
            matches!(&warnings[..], [only] if only.contains("'b' serves https://x.test without the password of 'a'"))
        );
        assert!(problems().contains(warnings[0].split_once("risk open-entry-point: ").unwrap().1));
        update(&cluster, labeled("b", &protected)).await.unwrap();
        assert!(!problems().contains("unsafe"));
    }
}
