use control::{Error, Rotation, RouteFault, route_statuses};
use model::{Labels, Risk, STACK_LABEL, ServiceSpec, Timestamp, User, UserRole};
use route::Middleware;
use store::Change;

use crate::support::{Cluster, spec};

async fn set(cluster: &Cluster, name: &str, value: Option<&str>) -> Result<(), Error> {
    let mut settings = (**cluster.view().cluster().unwrap()).clone();
    settings.spec.labels.edit(|labels| match value {
        Some(value) => labels.insert(format!("drover.{name}"), value.to_owned()),
        None => labels.remove(&format!("drover.{name}")),
    });
    cluster.control.update_cluster(settings.meta.version, settings.spec, Rotation::default()).await
}

async fn start() -> Cluster {
    let cluster = Cluster::new().await;
    set(&cluster, "traefik_labels", Some("true")).await.unwrap();
    cluster
}

/// Creates the service `STACK_NAME` with labels below `traefik.http.`.
async fn create(cluster: &Cluster, name: &str, labels: &str) {
    let labels = labels.split(' ').map(|label| label.split_once('=').unwrap());
    let mut labels: Labels =
        labels.map(|(name, value)| (format!("traefik.http.{name}"), value.into())).collect();
    labels.insert("traefik.enable".into(), "true".into());
    labels.insert(STACK_LABEL.into(), name.split_once('_').unwrap().0.into());
    cluster.control.create_service(ServiceSpec { labels: labels.into(), ..spec(name) }).await.unwrap();
}

async fn define(cluster: &Cluster, service: &str) {
    create(cluster, service, &format!("middlewares.m.stripprefix.prefixes=/{service}")).await;
}

async fn refer(cluster: &Cluster, middlewares: &str) {
    create(cluster, "shop_web", &format!("routers.r.rule=Host(`a`) routers.r.middlewares={middlewares}"))
        .await;
}

/// Checks the middlewares of the last route, or the reason why it is closed.
#[track_caller]
fn check(cluster: &Cluster, expected: &str) {
    let view = cluster.view();
    let status = route_statuses(&view, Timestamp(0)).pop().unwrap();
    let closed = status.problems.iter().find(|problem| problem.fault == RouteFault::Closed);
    assert_eq!(closed.is_some(), status.route.policy.is_closed());
    let text = closed.map_or(format!("{:?}", status.route.policy.middlewares), ToString::to_string);
    assert!(text.contains(expected), "{text:.500}");
}

async fn set_deployers(cluster: &Cluster, stacks: &[&str]) {
    let user = |stack: &str| User {
        role: UserRole::Deploy,
        stacks: vec![stack.into()],
        grants: Vec::new(),
        has_restricted_reads: false,
        addresses: Vec::new(),
        certificate_digest: Vec::new(),
        previous_certificates: Vec::new(),
        created_at: Timestamp(0),
        expires_at: Timestamp(0),
    };
    let mut settings = (**cluster.view().cluster().unwrap()).clone();
    settings.users = stacks.iter().map(|stack| ((*stack).to_owned(), user(stack))).collect();
    cluster.put(vec![Change::Put(settings.into())]).await;
}

#[tokio::test]
async fn middleware_of_the_own_stack_precedes_shared_ones_which_have_to_agree() {
    let cluster = start().await;
    refer(&cluster, "m@docker").await;
    check(&cluster, "no service defines the middleware m");

    for (service, expected) in [("a_x", "/a_x"), ("b_x", "differently"), ("shop_x", "/shop_x")] {
        define(&cluster, service).await;

        check(&cluster, expected);
    }
}

#[tokio::test]
async fn middleware_of_a_deploy_user_neither_preempts_nor_shadows_that_of_others() {
    let cluster = start().await;
    set_deployers(&cluster, &["team"]).await;
    define(&cluster, "team_x").await;
    create(&cluster, "edge_chain", "middlewares.c.chain.middlewares=m").await;
    refer(&cluster, "c").await;
    check(&cluster, "team_x does not share");

    define(&cluster, "sso_x").await;
    check(&cluster, "/sso_x");
    // The planner, which binds the name in a cluster, does not run here. A write binds it too.
    update(&cluster, |spec| spec.task.force_update += 1).await;

    set_deployers(&cluster, &["edge", "sso"]).await;
    define(&cluster, "edge_x").await;
    for service in ["team_x", "sso_x"].map(|name| cluster.service(name)) {
        let mut spec = service.spec.clone();
        spec.labels.insert("version".into(), "2".into());
        cluster.control.update_service(service.id, service.meta.version, spec).await.unwrap();
    }
    check(&cluster, "/sso_x");
}

fn rollback_warnings(cluster: &Cluster, name: &str) -> String {
    let view = cluster.view();
    control::spec_warnings(&view, &view.service_by_name(name).unwrap().previous_spec().unwrap().0).concat()
}

/// Updates `shop_web`, and returns the warnings.
async fn update(cluster: &Cluster, change: fn(&mut ServiceSpec)) -> String {
    let service = cluster.service("shop_web");
    let mut spec = service.spec.clone();
    change(&mut spec);
    let warnings = control::spec_warnings(&cluster.view(), &spec).concat();
    cluster.control.update_service(service.id, service.meta.version, spec).await.unwrap();
    warnings
}

#[tokio::test]
async fn no_update_or_rollback_takes_a_middleware_from_another_stack() {
    let cluster = start().await;
    define(&cluster, "sso_x").await;
    refer(&cluster, "m").await;
    cluster.control.remove_service("sso_x").await.unwrap();
    update(&cluster, |spec| spec.task.force_update += 1).await;
    define(&cluster, "other_x").await;

    for _ in 0..2 {
        let service = cluster.service("shop_web");
        let warnings = rollback_warnings(&cluster, "shop_web");
        assert!(warnings.contains("is closed") && !warnings.contains("now comes"), "{warnings}");
        cluster.control.rollback_service(service.id, service.meta.version).await.unwrap();
    }
    update(&cluster, |spec| spec.mode = model::Mode::Replicated { replicas: 3 }).await;
    update(&cluster, |spec| spec.task.container.image = "next".into()).await;
    update(&cluster, |spec| _ = spec.labels.insert("traefik.http.routers.r.priority".into(), "2".into()))
        .await;
    let warnings = update(&cluster, |spec| spec.task.force_update += 1).await;
    assert!(warnings.contains("create service shop_web again"), "{warnings}");
    check(&cluster, "bound to stack sso");

    cluster.control.remove_service("shop_web").await.unwrap();
    refer(&cluster, "m").await;
    check(&cluster, "/other_x");

    let warnings = update(&cluster, |spec| add_middleware(spec, "m")).await;
    assert!(warnings.contains("stack shop instead of stack other"), "{warnings}");
}

fn add_middleware(spec: &mut ServiceSpec, name: &str) {
    spec.labels.insert("traefik.enable".into(), "true".into());
    spec.labels.insert(format!("traefik.http.middlewares.{name}.compress"), "true".into());
}

#[tokio::test]
async fn write_that_closes_routes_of_other_services_is_a_warning() {
    let cluster = start().await;
    define(&cluster, "sso_x").await;
    refer(&cluster, "m").await;
    let closes = |spec: &ServiceSpec| {
        control::spec_warnings(&cluster.view(), spec).concat().contains("of service shop_web")
    };
    let sso = cluster.service("sso_x");
    let (mut namesake, mut extended) = (spec("other"), sso.spec.clone());
    add_middleware(&mut namesake, "m");
    add_middleware(&mut extended, "unused");

    assert_eq!([&namesake, &spec("sso_x"), &extended].map(closes), [true, true, false]);

    cluster.control.update_service(sso.id, sso.meta.version, extended).await.unwrap();
    set_deployers(&cluster, &["sso"]).await;
    assert!(closes(&sso.spec));
    assert_eq!(rollback_warnings(&cluster, "sso_x"), "");
}

#[tokio::test]
async fn cycle_of_chains_closes_the_route() {
    let cluster = start().await;
    create(&cluster, "a_x", "middlewares.a.chain.middlewares=b,b").await;
    create(&cluster, "b_x", "middlewares.b.chain.middlewares=a,a").await;

    refer(&cluster, "a").await;

    check(&cluster, "contain themselves");
}

#[tokio::test]
async fn definitions_that_multiply_close_the_route() {
    let cluster = start().await;
    create(&cluster, "a_x", &format!("middlewares.m.stripprefix.prefixes={}", ["/a"; 2000].join(","))).await;
    create(&cluster, "b_x", &format!("middlewares.c.chain.middlewares={}", ["m"; 30].join(","))).await;
    let routers = (10..30)
        .map(|n| format!("routers.{n}.rule=Host(`a{n}`) routers.{n}.middlewares={}", ["m"; 30].join(",")));

    refer(&cluster, "c").await;
    check(&cluster, "too large");
    create(&cluster, "c_x", &Vec::from_iter(routers).join(" ")).await;
    check(&cluster, "too large");
}

#[tokio::test]
async fn option_set_is_validated_and_stays_while_it_is_used() {
    let cluster = start().await;
    refer(&cluster, "small@file").await;
    check(&cluster, "option set small does not exist");

    set(&cluster, "options.small.body_limit", Some("7")).await.unwrap();

    for (name, value, expected) in [
        ("small.body_limit", None, "labels of shop_web"),
        ("small.alow", Some("::1"), "alow"),
        ("Small.allow", Some("::1"), "lower-case"),
        ("large.allow", Some(&"::1,".repeat(70_000)), "256 KiB"),
    ] {
        let error = set(&cluster, &format!("options.{name}"), value).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    check(&cluster, &format!("{:?}", Middleware::BodyLimit(7)));
}

#[tokio::test]
async fn bound_set_loses_neither_its_options_nor_its_hosts() {
    let cluster = start().await;
    create(&cluster, "shop_web", "routers.r.rule=Host(`a`)").await;
    set(&cluster, "options.office.hosts", Some("*")).await.unwrap_err();
    set(&cluster, "options.office.allow", Some("::1")).await.unwrap();
    set(&cluster, "options.office.hosts", Some("a/b")).await.unwrap_err();
    set(&cluster, "options.office.hosts", Some("*")).await.unwrap();

    let refusal = set(&cluster, "options.office.allow", None).await.unwrap_err().to_string();
    let risk = set(&cluster, "options.office.hosts", None).await.unwrap_err().to_string();

    assert!(refusal.contains("is bound to hosts"), "{refusal}");
    assert!(risk.contains("risk removed-restriction: the option allow of https://a"), "{risk}");
}

#[tokio::test]
async fn wider_set_is_refused_until_it_is_accepted() {
    let cluster = start().await;
    set(&cluster, "options.office.allow", Some("::/64")).await.unwrap();
    refer(&cluster, "office@file").await;
    let wide = cluster.view().cluster().unwrap().spec.clone();
    set(&cluster, "options.office.allow", Some("::1")).await.unwrap();

    let refusal = set(&cluster, "options.office.allow", Some("::/64")).await.unwrap_err().to_string();

    assert!(refusal.contains("risk removed-restriction"), "{refusal}");
    let version = cluster.view().cluster().unwrap().meta.version;
    let control = cluster.control.clone().with_accepted_risks([Risk::RemovedRestriction].into());
    control.update_cluster(version, wide, Rotation::default()).await.unwrap();
}

/// Returns the risks of a service of the stack `shop` with these labels.
fn risks(cluster: &Cluster, name: &str, labels: &str) -> String {
    let labels = labels.split(' ').filter_map(|it| it.split_once('=')).chain([(STACK_LABEL, "shop")]);
    let labels: Labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let spec = ServiceSpec { labels: labels.into(), ..spec(name) };
    safety::risk_warnings(&cluster.view(), &spec, &safety::RiskFacts::default()).concat()
}

#[tokio::test]
async fn url_that_another_service_gets_without_its_restriction_is_a_risk() {
    let cluster = start().await;
    set(&cluster, "options.office.allow", Some("::1")).await.unwrap();
    create(&cluster, "shop_web", "routers.r.rule=Host(`a`)").await;
    let admin = "routers.s.rule=Host(`a`)&&PathPrefix(`/admin`) routers.s.middlewares=office@file";
    create(&cluster, "shop_admin", admin).await;

    let removed = risks(&cluster, "shop_admin", "");
    let control = cluster.control.clone().with_accepted_risks([Risk::RemovedRestriction].into());
    control.remove_service("shop_admin").await.unwrap();
    let renamed = risks(&cluster, "shop_new", "drover.routes.r=a/admin");

    assert!(removed.contains("'shop_web' gets requests of https://a/admin"), "{removed}");
    assert!(renamed.contains("allow that it had in service 'shop_admin'"), "{renamed}");
    assert_eq!(risks(&cluster, "shop_new", "drover.routes.r=a/admin drover.routes.r.use=office"), "");
}

#[tokio::test]
async fn open_route_for_an_internal_traefik_is_a_risk() {
    let cluster = start().await;
    set(&cluster, "options.office.allow", Some("::1")).await.unwrap();
    let labels = "traefik.enable=true traefik.http.routers.r.rule=Host(`a`) traefik.constraint-label";
    for (rest, is_advisory) in [
        ("internal", true),
        ("traefik-public", false),
        ("internal traefik.http.routers.r.middlewares=office@file", false),
    ] {
        let found = risks(&cluster, "shop_web", &format!("{labels}={rest}"));

        assert_eq!(found.contains("open-entry-point"), is_advisory, "{rest}: {found}");
    }
}

#[tokio::test]
async fn trust_in_all_clients_removes_address_lists() {
    let cluster = start().await;
    set(&cluster, "options.office.allow", Some("::1")).await.unwrap();
    refer(&cluster, "office@file").await;

    let refusal = set(&cluster, "trusted_proxies", Some("0.0.0.0/0")).await.unwrap_err().to_string();

    assert!(refusal.contains("risk removed-restriction"), "{refusal}");
}
