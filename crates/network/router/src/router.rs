//! The table of routes.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use route::{Host, PathKind, PathMatch, Route, Scheme};

use crate::{Fields, Reply, Request, Target, path};

/// The routes of all services. `U` is the upstream of a route: the replicas of its service.
pub struct Router<U> {
    /// By the pattern of the host; the most specific path is first.
    hosts: HashMap<Box<[u8]>, Vec<Targets<U>>>,
}

/// The services that share a URL.
pub struct Targets<U> {
    scheme: Scheme,
    path: PathMatch,
    targets: Vec<Arc<Target<U>>>,
}

impl<U> Default for Router<U> {
    fn default() -> Router<U> {
        Router { hosts: HashMap::new() }
    }
}

impl<U> Router<U> {
    /// Returns a router with these routes. Targets that this one has too keep their state, such as rate limits.
    pub fn with_routes(&self, routes: impl IntoIterator<Item = (Route, Arc<U>)>) -> Router<U> {
        let mut groups: BTreeMap<(Host, Scheme, PathMatch), Vec<_>> = BTreeMap::new();
        for (route, upstream) in routes {
            let key = (route.host.clone(), route.scheme, route.path.clone());
            let previous = self.hosts.get(route.host.as_str().as_bytes()).into_iter().flatten();
            let mut previous = previous.flat_map(|group| &group.targets);
            let same =
                previous.find(|target| Arc::ptr_eq(&target.upstream, &upstream) && target.route == route);
            groups
                .entry(key)
                .or_default()
                .push(same.cloned().unwrap_or_else(|| Arc::new(Target::new(route, upstream))));
        }
        let mut router = Router::default();
        for ((host, scheme, path), targets) in groups {
            router.hosts.entry(host.as_str().as_bytes().into()).or_default().push(Targets {
                scheme,
                path,
                targets,
            });
        }
        for groups in router.hosts.values_mut() {
            groups.sort_by_key(|group| {
                (Reverse(group.path.path.len()), group.path.kind != PathKind::Exact, group.scheme)
            });
        }
        router
    }

    /// Returns the targets of a request, or the reply if it has none.
    pub fn select<F: Fields>(&self, request: &Request<'_, F>) -> Result<&Targets<U>, Reply> {
        let path = path::normalize(request.target)
            .ok_or_else(|| Reply::new(400, "the path has . or .. segments\n"))?;
        // A request without TLS also looks among the routes with it: one of them may be more specific.
        let is_eligible = |group: &Targets<U>| match request.scheme {
            Scheme::Http => group.scheme != Scheme::Tls,
            Scheme::Https | Scheme::Tls => group.scheme != Scheme::Http,
        };
        let found = self.find(request.host(), |group| is_eligible(group) && group.path.matches(&path));
        match found.ok_or_else(|| Reply::new(404, "no service has a route for this host and path\n"))? {
            group if group.scheme == request.scheme => Ok(group),
            group if group.scheme == Scheme::Https => Err(Reply::redirect(308, https_url(request))),
            // Browsers reuse a connection for all hosts of its certificate, and open another one after this status.
            _ => Err(Reply::new(421, "this host needs a connection of its own\n")),
        }
    }

    /// Returns the targets to which the TLS connections of a host are passed through.
    pub fn select_passthrough(&self, server_name: &str) -> Option<&Targets<U>> {
        let found = self.find(server_name.as_bytes(), |group| group.scheme != Scheme::Http);
        found.filter(|group| group.scheme == Scheme::Tls)
    }

    /// Looks among the routes of the host, of its wildcard, and of all hosts.
    fn find(&self, host: &[u8], is_match: impl Fn(&Targets<U>) -> bool) -> Option<&Targets<U>> {
        let mut host = Cow::from(host.strip_suffix(b".").unwrap_or(host));
        if host.iter().any(u8::is_ascii_uppercase) {
            host.to_mut().make_ascii_lowercase();
        }
        let find = |pattern: &[u8]| self.hosts.get(pattern)?.iter().find(|group| is_match(group));
        let wildcard = || Some([b"*", &host[host.iter().position(|byte| *byte == b'.')?..]].concat());
        find(&host).or_else(|| find(&wildcard()?)).or_else(|| find(Host::ANY.as_bytes()))
    }
}

impl<U> Targets<U> {
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Target<U>>> {
        self.targets.iter()
    }

    /// Chooses a target at random by the weights, among those that can serve a request. If none can, any is returned.
    pub fn choose(&self, has_backends: impl Fn(&U) -> bool) -> &Arc<Target<U>> {
        let mut chosen = &self.targets[0];
        if self.targets.len() == 1 {
            return chosen;
        }
        // Reservoir sampling, which asks each target once.
        let mut total = 0;
        for target in self
            .iter()
            .filter(|target| target.route.policy.redirect.is_some() || has_backends(&target.upstream))
        {
            let weight = u64::from(target.route.weight.unwrap_or(1));
            total += weight;
            if total == 0 || rand::random_range(0..total) < weight {
                chosen = target;
            }
        }
        chosen
    }
}

/// Returns the URL of a request with HTTPS.
pub(crate) fn https_url<F>(request: &Request<'_, F>) -> Vec<u8> {
    [b"https://", request.host(), &path::with_leading_slash(request.target)].concat()
}

#[cfg(test)]
pub(crate) mod tests {
    use http::HeaderMap;
    use route::LabelFormat;

    use super::*;

    /// Returns the routes of labels that are written as `URL… OPTION=VALUE…`.
    pub(crate) fn routes(text: &str) -> Vec<Route> {
        let label = |word: &str| match word.split_once('=') {
            Some((option, value)) => (format!("drover.route.{option}"), value.to_owned()),
            None => ("drover.route".to_owned(), word.to_owned()),
        };
        LabelFormat::Drover.parse(&text.split(' ').map(label).collect(), None).unwrap()
    }

    pub(crate) fn request<'r>(url: &'r str, fields: &'r HeaderMap) -> Request<'r, HeaderMap> {
        let (scheme, rest) = url.split_once("://").unwrap();
        let (authority, target) = rest.as_bytes().split_at(rest.find('/').unwrap());
        let scheme = if scheme == "https" { Scheme::Https } else { Scheme::Http };
        Request { scheme, client: [192, 0, 2, 1].into(), authority, target, is_head: false, fields }
    }

    /// Returns a router whose upstreams are the texts of their routes.
    fn router(services: &[&'static str]) -> Router<&'static str> {
        let of = |text: &&'static str| {
            let upstream = Arc::new(*text);
            routes(text).into_iter().map(move |route| (route, upstream.clone()))
        };
        Router::default().with_routes(services.iter().flat_map(of))
    }

    #[test]
    fn the_most_specific_host_and_then_the_longest_path_wins() {
        let router =
            router(&["a.b", "a.b/api", "http://a.b/open", "http://*.b", "http://*/any", "tls://t.b"]);

        for (url, expected) in [
            ("https://a.b/", "a.b"),
            ("https://A.B.:443/api?x", "a.b/api"),
            ("https://a.b//%61pi;v=1/x", "a.b/api"),
            ("https://a.b/apis", "a.b"),
            ("https://a.b/open", "a.b"),
            ("http://a.b/open/x", "http://a.b/open"),
            ("http://a.b:80/api?x", "308 https://a.b/api?x"),
            ("http://c.b/any", "http://*.b"),
            ("http://c.c.b/any", "http://*/any"),
            ("http://[::1]:80/any", "http://*/any"),
            ("http://b/", "404 "),
            ("https://c.b/", "404 "),
            ("https://t.b/", "421 "),
            ("http://a.b/open/../api", "400 "),
        ] {
            let found = match router.select(&request(url, &HeaderMap::new())) {
                Ok(targets) => targets.choose(|_| true).upstream.to_string(),
                Err(Reply { status, field, .. }) => {
                    format!("{status} {}", String::from_utf8(field.unwrap_or_default().1).unwrap())
                }
            };

            assert_eq!(found, expected, "{url}");
        }
    }

    #[test]
    fn https_route_of_a_host_precedes_passthrough_of_its_wildcard() {
        let router = router(&["tls://*.b", "a.b/api", "http://c.b"]);

        assert_eq!(
            ["a.b", "c.b", "b"].map(|name| router.select_passthrough(name).is_some()),
            [false, true, false]
        );
    }

    #[test]
    fn weights_count_among_the_targets_with_backends() {
        let services = ["a weight=90", "a weight=10", "a weight=0"];
        let (router, fields) = (router(&services), HeaderMap::new());
        let targets = router.select(&request("https://a/", &fields)).unwrap();
        let counts = |ready: &[&str]| {
            let chosen: Vec<_> =
                (0..10_000).map(|_| *targets.choose(|name| ready.contains(name)).upstream).collect();
            services.map(|service| chosen.iter().filter(|name| **name == service).count())
        };

        assert!(matches!(counts(&services), [_, 700..1300, 0]));
        assert_eq!(counts(&services[1..]), [0, 10_000, 0]);
        assert_eq!(counts(&services[2..]), [0, 0, 10_000]);
    }
}
