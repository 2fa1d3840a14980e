//! Refuses an upgrade that would change routes in Traefik's labels.
//!
//! Up to format version 6, a cluster could read these labels without strict mode. Only a running manager knows which
//! routes it serves.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail};
use client::EngineClient;
use engine_json::{RouteSummary, Service, Swarm};
use model::{ClusterLabels, FormatVersion, Labels};
use route::{LabelFormat, Middleware, Route, Scheme};

const STEPS: &str = "Add traefik.enable=true to each service that should be served, and entrypoints=web to each router \
    for plain HTTP. Then run `drover swarm update --traefik-strict`, and `drover service update --force` for each service";

/// A service whose routes are in Traefik's labels.
struct RoutedService {
    name: String,
    labels: Labels,
    /// The URLs that the running daemon serves.
    urls: BTreeSet<String>,
}

/// Fails if a manager has routes that this binary would close or change.
pub(super) async fn check(manager: &EngineClient, swarm: &Swarm) -> Result<()> {
    let changes = read_changes(manager, swarm).await.context("read the routes of the cluster")?;
    if !changes.is_empty() {
        bail!("this version reads Traefik's labels only in strict mode: {}. {STEPS}", changes.join("; "));
    }
    Ok(())
}

async fn read_changes(engine: &EngineClient, swarm: &Swarm) -> Result<Vec<String>> {
    let is_upgraded = swarm.format.as_ref().is_some_and(|it| it.active >= FormatVersion::V7.number());
    let settings = ClusterLabels::from(swarm.spec.labels.clone());
    if is_upgraded || !settings.extensions().accepts_traefik_labels {
        return Ok(Vec::new());
    }
    let routes: Vec<RouteSummary> = engine.get(client::Route::new("/drover/routes")).await?;
    let mut services = Vec::new();
    for Service { id, spec, .. } in engine.get::<Vec<Service>>(client::Route::new("/services")).await? {
        let own_routes = routes.iter().filter(|route| route.service_id == id);
        let urls: BTreeSet<String> = own_routes.map(|route| route.url.clone()).collect();
        if !urls.is_empty() && LabelFormat::detect(&spec.labels) == Some(LabelFormat::Traefik) {
            services.push(RoutedService { name: spec.name, labels: spec.labels, urls });
        }
    }
    let mut changes: Vec<String> = services.iter().filter_map(change_of_urls).collect();
    // The other changes cannot be seen in the list of routes. The user of a strict cluster has asked for them.
    if !settings.extensions().is_traefik_strict {
        changes.extend(services.iter().filter_map(change_of_middlewares));
        changes.extend(changes_of_order(&services));
    }
    Ok(changes)
}

impl RoutedService {
    fn routes(&self) -> Result<Vec<Route>, route::Error> {
        LabelFormat::Traefik.parse(&self.labels, None)
    }
}

fn change_of_urls(service: &RoutedService) -> Option<String> {
    let name = &service.name;
    if !route::has_traefik_enable(&service.labels) {
        return Some(format!("service {name} lacks traefik.enable"));
    }
    let urls: BTreeSet<String> = match service.routes() {
        Ok(routes) => routes.iter().map(Route::to_string).collect(),
        Err(error) => return Some(format!("service {name} would lose its routes ({error})")),
    };
    let lost = service.urls.difference(&urls).next()?;
    Some(format!("service {name} would lose the route {lost}"))
}

/// Without strict mode, the case of names does not count, and a redirect precedes the other middlewares.
fn change_of_middlewares(service: &RoutedService) -> Option<String> {
    let name = &service.name;
    service.routes().ok()?.iter().find_map(|route| {
        if route.policy.references().next().is_some() {
            return Some(format!(
                "{route} of service {name} spells the name of a middleware in another case"
            ));
        }
        let steps = route.policy.middlewares.iter().filter(|step| **step != Middleware::Compress);
        let is_redirect_late = steps.skip_while(|step| is_redirect(step)).any(is_redirect);
        is_redirect_late
            .then(|| format!("{route} of service {name} would redirect after its other middlewares"))
    })
}

fn is_redirect(step: &Middleware) -> bool {
    matches!(step, Middleware::Redirect(_))
}

/// Without strict mode, the most specific route gets a request, whatever the priority of its router.
fn changes_of_order(services: &[RoutedService]) -> Vec<String> {
    let mut all = Vec::new();
    for service in services {
        for route in service.routes().unwrap_or_default() {
            all.push((&service.name, Route { priority: None, ..route.clone() }, route));
        }
    }
    let mut changes = Vec::new();
    for (name, before, after) in &all {
        let overtaken = all.iter().find(|(other_name, other_before, other)| {
            let has_same_target =
                (name, after.port, &after.policy) == (other_name, other.port, &other.policy);
            // An HTTPS route redirects plain requests too.
            let has_same_redirect = after.is_redirect() && after.scheme < other.scheme;
            precedes(after, other)
                && !precedes(before, other_before)
                && !has_same_target
                && !has_same_redirect
        });
        if let Some((other_name, _, other)) = overtaken {
            changes.push(format!("{after} of service {name} would precede {other} of service {other_name}"));
        }
    }
    changes
}

/// Of two routes with the same rank, that for HTTP gets the plain requests.
fn precedes(route: &Route, other: &Route) -> bool {
    let yields_tie = (route.scheme, other.scheme) == (Scheme::Https, Scheme::Http);
    route.may_precede(other) && !(yields_tie && other.may_precede(route))
}

#[cfg(test)]
mod tests {
    use super::*;

    const USERS: &str = "basicauth.users=ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

    /// Returns an enabled service. Its labels are written between ` | `, with `r.` for a router and `m.` for middlewares.
    fn service(name: &str, labels: &str, url: &str) -> RoutedService {
        let label = |key: &str| match key.split_once('.') {
            Some(("r", option)) => format!("traefik.http.routers.r.{option}"),
            Some(("m", rest)) => format!("traefik.http.middlewares.{rest}"),
            _ => format!("traefik.{key}"),
        };
        let pairs =
            ["enable=true"].into_iter().chain(labels.split(" | ")).map(|it| it.split_once('=').unwrap());
        let labels = pairs.map(|(key, value)| (label(key), value.to_owned())).collect();
        RoutedService { name: name.to_owned(), labels, urls: [url.to_owned()].into() }
    }

    fn assert_change(change: Option<String>, expected: Option<&str>, case: &str) {
        match (&change, expected) {
            (Some(change), Some(expected)) => assert!(change.contains(expected), "{case}: {change}"),
            _ => assert_eq!(change.as_deref(), expected, "{case}"),
        }
    }

    #[test]
    fn route_that_would_close_or_leave_http_is_a_change() {
        for (labels, url, expected) in [
            ("r.entrypoints=web", "http://a", None),
            ("r.tls=true", "https://a", None),
            ("enable=true", "https://a", None),
            ("enable=true", "http://a", Some("service web would lose the route http://a")),
            ("r.tls=true | enable=yes", "https://a", Some("would lose its routes (")),
        ] {
            let web = service("web", &format!("r.rule=Host(`a`) | {labels}"), url);

            assert_change(change_of_urls(&web), expected, labels);
        }
    }

    #[test]
    fn route_without_traefik_enable_is_a_change() {
        let mut web = service("web", "r.rule=Host(`a`) | r.tls=true", "https://a");
        web.labels.remove("traefik.enable");

        assert_eq!(change_of_urls(&web).unwrap(), "service web lacks traefik.enable");
    }

    #[test]
    fn other_case_of_a_name_and_late_redirect_are_changes() {
        let defined = format!("m.auth.{USERS} | m.secure.redirectscheme.scheme=https | m.gzip.compress=true");
        for (list, expected) in [
            ("secure,auth", None),
            ("gzip,secure,auth", None),
            ("auth,secure", Some("would redirect after")),
            ("Auth", Some("in another case")),
        ] {
            let labels = format!("r.rule=Host(`a`) | r.entrypoints=web | r.middlewares={list} | {defined}");

            assert_change(change_of_middlewares(&service("web", &labels, "http://a")), expected, list);
        }
    }

    #[test]
    fn priority_that_contradicts_the_specificity_is_a_change() {
        let redirect = "r.entrypoints=web | r.middlewares=m | m.m.redirectscheme.scheme=https";
        for (one, other, expected) in [
            ("Host(`a`)", "Host(`b`)", None),
            ("Host(`a`)", "Host(`a`) && PathPrefix(`/api`)", None),
            ("Host(`a`) || Host(`a`) && Path(`/b`)", "Host(`b`)", None),
            ("Host(`a`) | r.entrypoints=web", "Host(`a`)", None),
            (&format!("PathPrefix(`/`) | {redirect}"), "Host(`a`)", None),
            (
                "PathPrefix(`/admin`)",
                "Host(`a`)",
                Some("https://*/admin of service one would precede https://a"),
            ),
            ("Host(`a`) || Host(`www.a.test`)", "Host(`a`) && Path(`/b`)", Some("precede https://a/b")),
            ("Host(`a`) || Host(`b`)", "Host(`a`) | r.entrypoints=web", Some("precede http://a")),
        ] {
            let services = [("one", one), ("other", other)]
                .map(|(name, rule)| service(name, &format!("r.rule={rule}"), ""));

            assert!(services.iter().all(|service| service.routes().is_ok()), "{one}");
            assert_change(changes_of_order(&services).pop(), expected, one);
        }
    }
}
