//! The exposure of services: its comparisons, and its agreement with the router.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use model::{LabelFormat, Labels, Service};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use route::{AuthServer, Route, Scheme};
use route_resolution::{
    ChangeSet, Comparison, Exposure, Resolution, UnrestrictedEntryPoint, assigned_routes,
};
use router::{AuthError, AuthTransport, Client, RequestHead, Router};
use store::{Draft, View};
use testkit::encryption::change_cluster;

/// Returns a service with routes such as `URL OPTION=VALUE | URL`.
fn service(name: &str, routes: &str) -> Service {
    let mut labels = Labels::new();
    for (index, route) in routes.split('|').enumerate() {
        for word in route.split_whitespace() {
            let (option, value) =
                word.split_once('=').map_or((String::new(), word), |(a, b)| (format!(".{a}"), b));
            labels.insert(format!("drover.routes.r{index}{option}"), value.replace('~', " "));
        }
    }
    labeled(name, labels, LabelFormat::Drover)
}

fn labeled(name: &str, labels: Labels, format: LabelFormat) -> Service {
    let mut service = testkit::notation::service(name);
    service.spec.labels = labels.into();
    service.spec.endpoint.route_format = Some(format);
    service
}

/// Returns a cluster with the set `office`, which is bound to these hosts.
fn cluster(hosts: &[&str], services: Vec<Service>) -> View {
    let mut view = testkit::notation::parse("");
    change_cluster(&mut view, |cluster| {
        cluster.spec.labels.insert("drover.options.office.allow".into(), "192.0.2.1".into());
        if !hosts.is_empty() {
            cluster.spec.labels.insert("drover.options.office.hosts".into(), hosts.join(","));
        }
    });
    let mut draft = Draft::new(view);
    for service in services {
        draft.put(service);
    }
    draft.view().clone()
}

fn open(unrestricted: &[UnrestrictedEntryPoint<'_>]) -> String {
    unrestricted.iter().map(|it| it.open.to_string()).collect()
}

#[test]
fn entry_point_is_open_if_it_leads_to_a_protected_port_and_path() {
    let view = cluster(&["bound"], Vec::new());
    for (routes, expected) in [
        ("a use=office | http://a.localhost", "http://a.localhost"),
        ("*.w/admin use=office | a.w", "https://a.w"),
        ("http://a/admin use=office | a", "https://a"),
        ("a/admin use=office | a/x strip_prefix=true", "https://a/x"),
        ("a use=office | b allow=192.0.2.1/0", "https://b"),
        ("a use=office | b deny=::1", "https://b"),
        ("a use=office | b allow=0.0.0.0/1,128.0.0.0/1", "https://b"),
        ("bound | b", "https://b"),
        ("a/admin use=office | a", ""),
        ("a/admin use=office | http://a", ""),
        ("a use=office | a/health", ""),
        ("a/admin use=office | b/api", ""),
        ("a use=office | b port=81", ""),
        ("a use=office | b forward_auth=http://sso", ""),
        ("a use=office | b redirect=https://a", ""),
        ("a use=office | b use=missing", ""),
        ("a use=office | bound", ""),
        ("a rate_limit=1/s | b", ""),
    ] {
        let exposure = Exposure::of(&view, &service("web", routes).spec);

        assert!(!exposure.entry_points.is_empty(), "{routes}");
        assert_eq!(open(&exposure.open_entry_points()), expected, "{routes}");
    }
}

#[test]
fn restriction_is_removed_if_its_requests_arrive_without_it() {
    let view = cluster(&["bound"], Vec::new());
    for (before, after, expected) in [
        ("a use=office", "a", ["https://a"; 2]),
        ("a use=office", "b", ["https://b"; 2]),
        ("a use=office", "a allow=0.0.0.0/0", ["https://a"; 2]),
        ("a/admin use=office | a", "a", ["https://a"; 2]),
        ("a use=office | *", "*", ["https://*"; 2]),
        ("a use=office", "a use=office | a/x", ["https://a/x"; 2]),
        ("a allow=::1", "a allow=::2", ["https://a"; 2]),
        ("a deny=::1", "a deny=::2", ["https://a"; 2]),
        ("a allow=::1", "a allow=::1,::2", ["https://a"; 2]),
        ("a allow=::/64", "a allow=::1,::/64", ["", "https://a"]),
        ("a deny=::1,::2", "a deny=::1", ["https://a"; 2]),
        ("a deny=::1", "a deny=::/64", ["", "https://a"]),
        ("a allow=192.0.2.1", "a use=office", [""; 2]),
        ("a/admin use=office | a", "a/admin use=office | a compress=true", [""; 2]),
        ("a use=office | b", "b", [""; 2]),
        ("bound use=office", "bound", [""; 2]),
    ] {
        let [old, new] = [before, after].map(|routes| Exposure::of(&view, &service("web", routes).spec));

        let found =
            [Comparison::Options, Comparison::Values].map(|it| open(&new.removed_restrictions(&old, it)));

        assert_eq!(found, expected, "{before} to {after}");
    }
}

#[test]
fn protected_requests_are_followed_through_a_whole_write() {
    for (admin, is_removed, added, expected) in [
        ("a/admin use=office", true, "", "web"),
        ("a/admin use=office", true, "a/admin use=office", ""),
        ("a/admin use=office", false, "a/admin/x", "new"),
        ("a/admin use=office", false, "a/x", ""),
        ("a/admin", true, "", ""),
    ] {
        let [web, old, new] = [("web", "a"), ("admin", admin), ("new", added)].map(|(name, routes)| {
            let mut service = service(name, routes);
            service.spec.task.container.image = format!("shop:{name}");
            service
        });
        let view = cluster(&[], vec![web, old]);
        let mut changes = ChangeSet::of(&view, &new.spec);
        changes.specs.extend(is_removed.then_some(("admin", None)));

        let found: String = changes.rerouted_urls(Comparison::Options).into_iter().map(|it| it.to).collect();

        assert_eq!(found, expected, "{admin}, {added}");
    }
}

#[test]
fn host_addresses_are_ordered_by_their_clients() {
    let view = cluster(&[], Vec::new());
    let services = ["127.0.0.1", "10.0.0.1", "192.0.2.1", ""].map(|address| {
        let mut web = service("web", "a port=80 use=office");
        web.spec.endpoint.ports.push(model::PortSpec {
            name: String::new(),
            protocol: model::Protocol::Tcp,
            target: 80,
            published: 80,
            mode: model::PublishMode::Ingress,
            host_ips: address.parse::<std::net::IpAddr>().into_iter().collect(),
        });
        Exposure::of(&view, &web.spec)
    });
    for (from, old) in services.iter().enumerate() {
        assert_eq!(old.open_entry_points().is_empty(), from == 0);
        for (to, new) in services.iter().enumerate() {
            assert_eq!(new.removed_restrictions(old, Comparison::Options).is_empty(), to <= from);
        }
    }
}

#[test]
fn returning_url_is_searched_in_a_limited_number_of_revisions() {
    let [protected, removed, open] = ["http://a.w allow=192.0.2.1", "", "http://a.w"].map(|routes| {
        let mut service = service("web", routes);
        service.spec.labels.insert(model::STACK_LABEL.into(), "shop".into());
        service
    });
    let mut view = cluster(&[], Vec::new());

    for (numbers, expected) in [(1..=1000, 1), (1001..=1001, 0)] {
        for number in numbers {
            let revision = model::Revision {
                id: model::RevisionId { service: protected.id, number },
                meta: model::Meta::default(),
                stack_number: number,
                at: testkit::notation::NOW,
                user: String::new(),
                deployment: String::new(),
                action: model::RevisionAction::Update,
                restored_stack_number: None,
                state: model::RevisionState::Succeeded,
                spec: if number == 1 { protected.spec.clone() } else { removed.spec.clone() },
                registry_auth: None,
                served_ports: Default::default(),
            };
            view.apply_unchecked(&store::Change::Put(revision.into()));
        }

        assert_eq!(Exposure::of(&view, &open.spec).missing_in_added_urls(&open.spec).len(), expected);
    }
}

#[test]
fn hosts_and_comparisons_are_limited() {
    let view = cluster(&[], Vec::new());
    for (count, is_within) in [(100, true), (101, false)] {
        let urls: Vec<String> = (1..=count).map(|it| format!("a/{it}")).collect();
        let web = service("web", &format!("{} use=office | b/{count}", urls.join(",")));

        assert_eq!(Exposure::of(&view, &web.spec).open_entry_points().len(), usize::from(is_within));
        assert_eq!(route::BoundSet::parse_hosts(&"a,".repeat(count)).is_ok(), is_within);
    }
}

/// Returns the router of a node, with the routes as its process receives them.
fn router_of(view: &View) -> Router<String> {
    Router::default().with_routes(view.services().flat_map(|service| {
        let routes = assigned_routes(&service.spec.routes(), &Resolution::of(view, &service.spec).encode());
        let routes: Vec<Route> = serde_json::from_str(&serde_json::to_string(&routes).unwrap()).unwrap();
        routes.into_iter().map(move |route| (route, Arc::new(service.spec.name.clone())))
    }))
}

#[test]
fn protected_host_is_not_passed_through() {
    let router = router_of(&cluster(&["a.w"], vec![service("db", "tls://*.w")]));

    assert_eq!(["A.w", "b.w"].map(|name| router.select_passthrough(name).is_some()), [false, true]);
}

#[test]
fn bound_sets_that_a_node_cannot_read_close_the_routes() {
    let routes = assigned_routes(&service("web", "a").spec.routes(), &model::SecretData(b"[]\n[1]".to_vec()));

    assert!(routes[0].on_host(&routes[0].host).policy.is_closed());
}

struct NoServer;

impl AuthTransport for NoServer {
    async fn send(
        &self,
        _: &AuthServer,
        _: http::Method,
        _: http::HeaderMap,
    ) -> Result<http::Response<Vec<u8>>, AuthError> {
        unreachable!("no route has forward_auth")
    }
}

/// Returns the services that the router lets a request reach, each with the path that it gets.
async fn routed(router: &Router<String>, client: Client, host: &str, path: &str) -> Vec<(String, String)> {
    let text = format!("GET {path} HTTP/1.1\r\nHost: {}.:80\r\n\r\n", host.to_uppercase()).into_bytes();
    let (mut bytes, mut reached) = (text.clone(), Vec::new());
    let selected = router.select(&http1::Head::new(&mut bytes, 0).request(client));
    for target in selected.into_iter().flat_map(|it| it.iter()) {
        let mut bytes = text.clone();
        let mut head = http1::Head::new(&mut bytes, 0);
        let Ok(target) = Arc::clone(target).with_bound_sets(&head.request(client)) else { continue };
        if target.admit(&mut head, client, &NoServer).await.is_ok() {
            reached.push((
                target.upstream.to_string(),
                String::from_utf8_lossy(head.request(client).target).into_owned(),
            ));
        }
    }
    reached
}

/// Returns the same according to the exposures.
fn computed(
    exposures: &[(String, Exposure<'_>)],
    client: Client,
    host: &str,
    path: &str,
) -> Vec<(String, String)> {
    let mut reached = Vec::new();
    for (name, exposure) in exposures {
        for entry in exposure.entry_points.iter().filter(|it| it.route().unwrap().scheme == client.scheme) {
            if !entry.is_closed() && (client.address.is_ipv4() || !entry.is_protected()) {
                reached.extend(exposure.forwards(entry, host, path).map(|target| (name.clone(), target)));
            }
        }
    }
    reached
}

/// The scheme, host, path and options of a route, and its priority if it is in Traefik's labels.
type Sample = (&'static str, &'static str, &'static str, &'static str, Option<usize>);

fn sample() -> impl Strategy<Value = Sample> {
    let options =
        vec!["", "use=office", "use=missing", "strip_prefix=true", "rewrite=^/a~/c", "redirect=http://x"];
    let (hosts, paths) = (select(vec!["a.w", "b.w", "*.w", "*"]), select(vec!["", "/a", "/a/b"]));
    (select(vec!["http", "https"]), hosts, paths, select(options), proptest::option::of(1..4usize))
}

fn sampled_service((index, (scheme, host, path, option, priority)): (usize, Sample)) -> Service {
    let name = format!("s{index}");
    let Some(priority) = priority else {
        return service(&name, &format!("{scheme}://{host}{path} weight=1 {option}"));
    };
    // Its paths differ from those of the other format, with which they would conflict.
    let host = if host.starts_with('*') { "!Host(`b.w`)".to_owned() } else { format!("Host(`{host}`)") };
    let mut labels = vec![
        ("rule", format!("{host} && PathPrefix(`{path}/dd`)")),
        ("entrypoints", scheme.to_owned()),
        ("priority", (10 * priority + index).to_string()),
    ];
    labels.extend(option.strip_prefix("use=").map(|set| ("middlewares", format!("{set}@file"))));
    let labels = labels.into_iter().map(|(key, value)| (format!("traefik.http.routers.r.{key}"), value));
    labeled(&name, labels.collect(), LabelFormat::Traefik)
}

async fn compare(view: &View, bound: &[&str]) {
    let router = router_of(view);
    let exposures: Vec<_> =
        view.services().map(|it| (it.spec.name.clone(), Exposure::of(view, &it.spec))).collect();
    let clients = [Scheme::Http, Scheme::Https]
        .map(|scheme| ["192.0.2.1", "2001:db8::1"].map(|it| Client { scheme, address: it.parse().unwrap() }));
    for client in clients.concat() {
        for (host, wildcard) in [("a.w", "*.w"), ("b.w", "*.w"), ("c.w", "*.w"), ("other", "*")] {
            let is_refused =
                client.address.is_ipv6() && [host, wildcard, "*"].iter().any(|it| bound.contains(it));
            for path in ["/", "/a", "/ab", "/a/b", "/dd", "/a/dd", "/a/b/dde"] {
                let reached = routed(&router, client, host, path).await;

                assert_eq!(computed(&exposures, client, host, path), reached, "{client:?} {host}{path}");
                assert!(!is_refused || reached.is_empty(), "{client:?} {host}{path}");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn exposure_agrees_with_the_router(
        samples in proptest::collection::vec(sample(), 1..10),
        bound in subsequence(vec!["a.w", "c.w", "*.w", "*"], 0..3),
    ) {
        let view = cluster(&bound, samples.into_iter().enumerate().map(sampled_service).collect());

        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(compare(&view, &bound));
    }
}
