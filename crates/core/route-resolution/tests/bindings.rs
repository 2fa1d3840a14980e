//! Sequences of changes to the services that define and use middlewares.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use model::{LabelFormat, STACK_LABEL, Service};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use route::{Middleware, Reference};
use route_resolution::{Resolution, assigned_routes, changed_definitions, dependents, plan};
use store::{Key, Touched};
use testkit::{TestCluster, notation};

/// Returns the service `STACK_NAME` or `NAME`. The word `m` defines a middleware that adds the prefix `/ORIGIN/m`,
/// `c=a,b` a chain, and `>a,b` a router. `STACK_private` shares nothing.
fn service(name: &str, words: &str) -> Service {
    let mut service = notation::service(name);
    let stack = name.split_once('_').map(|(stack, _)| stack);
    let mut labels = BTreeMap::from_iter(stack.map(|stack| (STACK_LABEL.to_owned(), stack.to_owned())));
    let mut add =
        |label: String, value: &str| labels.insert(format!("traefik.http.{label}"), value.to_owned());
    for (index, word) in words.split_whitespace().enumerate() {
        if let Some(names) = word.strip_prefix('>') {
            add(format!("routers.{index}.rule"), &format!("Host(`h{index}`)"));
            add(format!("routers.{index}.middlewares"), names);
        } else if let Some((chain, names)) = word.split_once('=') {
            add(format!("middlewares.{chain}.chain.middlewares"), names);
        } else {
            add(
                format!("middlewares.{word}.addprefix.prefix"),
                &format!("/{}/{word:.8}", stack.unwrap_or(name)),
            );
        }
    }
    service.spec.labels = labels.into();
    service.spec.endpoint.route_format = Some(LabelFormat::Traefik);
    service.spec.endpoint.shares_middlewares = !name.ends_with("private");
    service
}

/// Replaces the spec of a service as an automatic rollback does, or removes a service without words. Then plans.
/// With `later` before the name, the spec becomes a pending update.
fn apply(cluster: &mut TestCluster, step: &str) {
    let pending_step = step.strip_prefix("later ");
    let step = pending_step.unwrap_or(step);
    let (name, words) = step.split_once(' ').unwrap_or((step, ""));
    let (before, next) = (cluster.view.clone(), service(name, words));
    cluster.edit(|draft| match before.service(next.id) {
        _ if words.is_empty() => draft.delete(Key::Service(next.id)),
        Some(current) if pending_step.is_some() => {
            let Service { spec, spec_version, .. } = next;
            draft.put(notation::with_pending_update(Service::clone(current), spec, spec_version));
        }
        Some(current) => {
            draft.put(Service { spec: next.spec, revisions: Default::default(), ..Service::clone(current) })
        }
        None => draft.put(next),
    });
    let planned = cluster.plan_incremental(plan, &Touched::between(&before, &cluster.view));
    assert_eq!(planned, cluster.plan(plan));
    cluster.apply(&planned);
    assert!(cluster.plan(plan).is_empty());
}

/// Returns for each route of `shop_web` the prefixes that nodes add, or the reason why it is closed.
fn served(cluster: &TestCluster) -> Vec<Result<String, String>> {
    let spec = &cluster.view.service_by_name("shop_web").unwrap().spec;
    let resolution = Resolution::of(&cluster.view, spec);
    let routes = assigned_routes(&spec.routes(), &resolution.encode());
    assert_eq!(routes, *route_resolution::routes(&cluster.view, spec));
    let outcome = |route| match resolution.failure(route) {
        Some(failure) => Err(failure.to_string()),
        None => Ok(format!("{:?}", route.policy.middlewares).split('"').skip(1).step_by(2).collect()),
    };
    routes.iter().map(outcome).collect()
}

#[track_caller]
fn check(steps: &str, expected: &str) -> TestCluster {
    let mut cluster = TestCluster::empty();
    steps.split(" | ").for_each(|step| apply(&mut cluster, step));
    let found = format!("{:?}", served(&cluster));
    assert!(found.contains(expected), "{steps:.200}: {found:.500}");
    cluster
}

#[test]
fn route_closes_instead_of_taking_a_namesake() {
    check("a_x m | shop_web >m | b_x m | a_x", "bound to stack a");
    check("a_x m | shop_web >m | b_x m | e_x m | a_x", "bound to stack a");
    check("shop_web >m | a m | a | a_x m", "bound to service a");
    check("a_x m | b_x m | shop_web >m | a_x", "bound to stack shop");
    check("a_x m | shop_web >m | shop_x m", "shop_x also defines it");
    check("a_x m | shop_x m | shop_web >m | shop_x other", "bound to stack shop");
    check("a_x m | shop_web >m >no | shop_web >m >no m | shop_web >m >no", "bound to stack shop");
    check("a_x m | shop_web >m m | shop_web >m", "bound to stack shop");
    check("a_x m | shop_web >m | shop_web >n n | a_x | b_x m | shop_web >m", "bound to stack a");
}

#[test]
fn pending_definition_of_the_own_stack_excludes_a_namesake() {
    for (steps, expected) in [
        ("later shop_x m | shop_web >m", "only in a pending update"),
        ("later shop_x m | shop_web >m | shop_x m", "/shop/m"),
        ("later shop_x m | shop_web >m | shop_x n", "bound to stack shop"),
        ("shop_web >m | later shop_x m", "differently"),
        ("shop_web >c | later shop_x m", "differently"),
        ("shop_web >m | later shop_web >m m", "/a/m"),
    ] {
        check(&format!("a_x m c=m | shop_x n | {steps}"), expected);
    }
}

#[test]
fn members_of_chains_are_bound() {
    check("a_x m | e_x c=m | shop_web >c | e_x | a_x | b_x m | e_x c=m", "bound to stack a");
    check("a_x m | e_x c=d d=m m | shop_web >c | e_x c=m", "bound to stack e");
    check("a_x m | e_x c | shop_web >c | e_x c=m | a_x | b_x m", "bound to stack a");
    check("a_x m | a_y c=m | b_x m | b_y c=m | shop_web >c", "differently");
    check("e_x m | a_y c=m | b_y c=m | shop_web >c", "/e/m");
    check("a_x m | e_x c=m | shop_web >c | e_x c=m m", "e_x also defines it");
}

#[test]
fn name_keeps_its_binding_on_another_path() {
    let lost_chain = "a_x c=m m | shop_web >c | b_x m | a_x";

    for change in [
        "shop_web >m",
        "shop_web >c c=m",
        "e_x d=m | shop_web >d",
        "e_x d=m | a_x c=d",
        "e_x d=m m | a_x c=d",
    ] {
        check(&format!("{lost_chain} | {change}"), "m is bound to stack a");
    }
    check("a_x m | shop_web >m | b_x m | a_x | e_x c=m | shop_web >c", "m is bound to stack a");
    check("shop_x m | e_x c=m m | shop_web >m,c | shop_x", "m is bound to stack shop");
    check("e_x n | a_x c=m m=n | b_x d=m m=n | shop_web >c,d", "/e/n/e/n");
}

#[test]
fn namesake_does_not_replace_a_member_that_is_not_shared() {
    check("a_x c=m | a_private m | b_x m | shop_web >c", "a_private does not share");
    check("a_x c=m | a_private m | shop_web >c | b_x m | a_private", "bound to stack a");
    check("a_x c=m | b_x m | shop_web >c | a_private m", "/b/m");
}

#[test]
fn own_definition_of_a_member_of_a_foreign_chain_closes_the_route() {
    for chain in ["e_x m c=m", "e_x m d=m c=d", "e_x m | e_y c=m"] {
        check(&format!("{chain} | shop_web >c m"), "e_x and shop_web define the middleware m differently");
        check(&format!("{chain} | shop_web >c | shop_x m"), "e_x and shop_x");
        check(&format!("{chain} | shop_web >c | shop_x m | shop_x"), "/e/m");
    }
}

#[test]
fn route_opens_when_its_origin_defines_the_middleware() {
    check("a_x m | shop_web >m | a_x | a_y m", "/a/m");
    check("a_x m | a_y m=n n | shop_web >m | a_x", "/a/n");
    check("a_x m | shop_web >m | b_x m | b_x", "/a/m");
    check("a_x m | b_x m | shop_web >m | shop_x m", "/shop/m");
}

#[test]
fn case_distinguishes_names_and_earlier_builds_find_theirs() {
    let cluster = check("a_x Auth | shop_x auth | shop_web >Auth", "/a/Auth");
    check("a_x auth | shop_web >auth,Auth", "no service defines the middleware Auth");

    let encoded = Resolution::of(&cluster.view, &service("shop_web", ">Auth").spec).encode();

    let decoded: Vec<(Reference, Vec<Middleware>)> = serde_json::from_slice(&encoded.0).unwrap();
    assert_eq!(decoded[0].0, Reference::Middleware("auth".into()));
}

#[test]
fn stored_service_without_bindings_is_served_and_gets_them() {
    let mut cluster = check("a_x m | shop_web >m", "/a/m");
    cluster.edit(|draft| draft.put(service("shop_web", ">m")));
    assert_eq!(served(&cluster), [Ok("/a/m".into())]);

    cluster.run_stage(plan);
    ["a_x", "b_x m"].iter().for_each(|step| apply(&mut cluster, step));

    assert!(served(&cluster)[0].is_err());
}

#[test]
fn bindings_are_limited_and_unused_ones_are_dropped() {
    let [a, b, c] = ["a", "b", "c"].map(|letter| letter.repeat(50_000));

    check(&format!("e_x {a} {b} {c} | shop_web >{a},{b},{c}"), "too large");
    check(&format!("e_x {a} {b} {c} | shop_web >{a} | shop_web >{b} | shop_web >{c}"), "/e/c");
}

/// A change or the removal of a service other than `shop_web`.
fn step() -> impl Strategy<Value = String> {
    let names = select(vec!["a_x", "a_y", "b_x", "shop_x", "a"]);
    let words = subsequence(vec!["m", "c=m", "d=c"], 0..=2);
    (names, words, prop::bool::weighted(0.2), select(vec!["", "", "later "])).prop_map(
        |(name, words, is_upper_case, time)| {
            format!("{time}{name} {}", if is_upper_case { "M".to_owned() } else { words.join(" ") })
        },
    )
}

const ROUTERS: &str = "shop_web >m >M >c >d";

/// An update of `shop_web`, which may define `m` and use a missing name.
fn own_step() -> impl Strategy<Value = String> {
    subsequence(vec![">missing", "m"], 0..=2).prop_map(|words| format!("{ROUTERS} {}", words.join(" ")))
}

proptest! {
    #[test]
    fn route_changes_its_origin_only_by_a_definition_in_its_service(
        before in prop::collection::vec(step(), 0..4),
        after in prop::collection::vec(prop_oneof![9 => step(), 1 => own_step()], 1..40),
    ) {
        let mut cluster = TestCluster::empty();
        before.iter().for_each(|step| apply(&mut cluster, step));
        let (mut former, mut last) = (BTreeMap::new(), Vec::new());

        for step in [ROUTERS.to_owned()].iter().chain(&after) {
            let key = || Key::Service(service(step.split(' ').find(|word| *word != "later").unwrap(), "").id);
            let old = cluster.view.get(key());
            apply(&mut cluster, step);

            let (view, is_own) = (&cluster.view, step.starts_with(ROUTERS));
            let prefixes = Vec::from_iter(served(&cluster).into_iter().map(Result::ok));
            let notified = dependents(view, changed_definitions(old.as_ref(), view.get(key()).as_ref()));
            prop_assert!(is_own || prefixes == last || notified.contains(&service("shop_web", "").id));
            let mut definers = view.services_defining(&Reference::Middleware("m".into()));
            let has_own_definition = definers.any(|it| it.spec.stack() == Some("shop"));
            if is_own && step.ends_with(" m") {
                former.remove("m");
            }
            for (index, prefix) in prefixes.iter().enumerate() {
                let Some(prefix) = prefix else { continue };
                prop_assert_eq!(prefix.ends_with('M'), index == 1);
                prop_assert!(index == 1 || !has_own_definition || prefix == "/shop/m");
                let name = if index == 1 { "M" } else { "m" };
                prop_assert_eq!(&*former.entry(name).or_insert(prefix.clone()), prefix);
            }
            last = prefixes;
        }
    }
}
