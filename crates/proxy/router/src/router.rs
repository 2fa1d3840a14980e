//! The table of routes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use route::{BudgetExceeded, Condition, Host, PathKind, PathMatch, Route, Scheme};

use crate::condition::{Case, Evaluation};
use crate::readings::readings;
use crate::{Fields, Reply, Request, Target, host, path};

/// The reason for which the path of a request is refused.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PathRefusal {
    Invalid,
    Ambiguous,
    DotSegmentsWithForwardAuth,
}

impl PathRefusal {
    pub(crate) fn reply(self) -> Reply {
        let text = match self {
            Self::Invalid => "the path has . or .. segments, or NUL\n",
            Self::Ambiguous => "a backend may take this path for that of a route with other restrictions\n",
            Self::DotSegmentsWithForwardAuth => {
                "the path has . or .. segments: dot_segments has no effect with forward_auth\n"
            }
        };
        Reply::new(400, text)
    }
}

/// The routes of all services. `U` is the upstream of a route: the replicas of its service.
pub struct Router<U> {
    /// By the pattern of the host; the most specific path is first. Persistent, so that a change copies no other host.
    hosts: imbl::HashMap<Arc<[u8]>, Arc<[Targets<U>]>>,
    /// A pattern is or was `*.NAME`. Looking for one costs an allocation.
    has_wildcards: bool,
}

/// The services that share a URL.
pub struct Targets<U> {
    scheme: Scheme,
    path: PathMatch,
    conditions: Vec<Condition>,
    /// The place in Traefik's order, if the route has one. Of equal priorities, passwords come first.
    rank: Option<(i64, Reverse<Scheme>, bool)>,
    is_restricted: bool,
    targets: Vec<Arc<Target<U>>>,
}

/// The routes of a host, of its wildcard, and of all hosts.
struct Candidates<'r, U>([&'r [Targets<U>]; 3]);

impl<U> Default for Router<U> {
    fn default() -> Router<U> {
        Router { hosts: imbl::HashMap::new(), has_wildcards: false }
    }
}

impl<U> Router<U> {
    /// Returns a router in which these routes replace those of their hosts. Targets that this one has too keep their
    /// state, such as rate limits.
    pub fn with_routes(&self, routes: impl IntoIterator<Item = (Route, Arc<U>)>) -> Router<U> {
        let mut by_host: BTreeMap<Host, Vec<_>> = BTreeMap::new();
        for (route, upstream) in routes {
            by_host.entry(route.host.clone()).or_default().push((route, upstream));
        }
        let mut router = Router { hosts: self.hosts.clone(), has_wildcards: self.has_wildcards };
        for (host, routes) in by_host {
            let pattern = host.as_str().as_bytes();
            router.has_wildcards |= pattern.starts_with(b"*.");
            router.hosts.insert(pattern.into(), group_by_url(routes, self.of_pattern(pattern)));
        }
        router
    }

    /// Removes the routes with this pattern of the host.
    pub fn remove_host(&mut self, pattern: &str) {
        self.hosts.remove(pattern.as_bytes());
    }

    fn of_pattern(&self, pattern: &[u8]) -> &[Targets<U>] {
        self.hosts.get(pattern).map_or(&[], |groups| groups)
    }

    /// Returns the targets of a request, or the reply if it has none.
    pub fn select<F: Fields>(&self, request: &Request<'_, F>) -> Result<&Targets<U>, Reply> {
        self.select_among(request.scheme, request)
    }

    /// Does the same among the routes of a `scheme`, which is not that of the client if TLS has ended at a proxy.
    pub fn select_among<F: Fields>(
        &self,
        scheme: Scheme,
        request: &Request<'_, F>,
    ) -> Result<&Targets<U>, Reply> {
        let evaluation = Evaluation::new(request);
        let selected = self.search(scheme, request, &evaluation);
        if evaluation.is_exhausted() { Err(BudgetExceeded.into()) } else { selected }
    }

    fn search<F: Fields>(
        &self,
        scheme: Scheme,
        request: &Request<'_, F>,
        evaluation: &Evaluation<'_, F>,
    ) -> Result<&Targets<U>, Reply> {
        // In HTTP/2, the target may be any text, which a backend of HTTP/1 could take for a URL with another host.
        if !request.target.starts_with(b"/") && request.target != b"*" {
            return Err(Reply::new(400, "the path does not begin with /\n"));
        }
        if !host::is_plain(request.host()) {
            return Err(Reply::new(400, "the host is neither a name nor an address\n"));
        }
        let candidates = self.candidates(request.host());
        let path = path::normalize(request.target);
        let has_dots = path.is_none();
        let path = path
            .or_else(|| path::normalize_with_dots(request.target))
            .ok_or_else(|| PathRefusal::Invalid.reply())?;
        let found = candidates.find(scheme, |group| {
            group.path.matches(&path) && evaluation.is_selected_by(&group.conditions, &path)
        });
        if has_dots && !found.is_some_and(|group| candidates.allows_dot_segments(group, request.scheme)) {
            let is_ignored = found
                .into_iter()
                .flat_map(Targets::iter)
                .any(|it| it.route.policy.ignores_dot_segments_option());
            let refusal =
                if is_ignored { PathRefusal::DotSegmentsWithForwardAuth } else { PathRefusal::Invalid };
            return Err(refusal.reply());
        }
        match found.ok_or_else(|| Reply::new(404, "no service has a route for this host and path\n"))? {
            group if group.scheme == scheme => match candidates.check(group, request.target, evaluation) {
                Ok(()) => Ok(group),
                Err(refusal) => Err(refusal.reply()),
            },
            group if group.scheme == Scheme::Https => Err(Reply::redirect(308, https_url(request))),
            // Browsers reuse a connection for all hosts of its certificate, and open another one after this status.
            _ => Err(Reply::new(421, "this host needs a connection of its own\n")),
        }
    }

    /// Returns the targets to which the TLS connections of a host are passed through.
    pub fn select_passthrough(&self, server_name: &str) -> Option<&Targets<U>> {
        let found = self.candidates(server_name.as_bytes()).eligible(Scheme::Tls).next();
        found.filter(|group| {
            group.scheme == Scheme::Tls && group.iter().all(|it| it.may_pass_through(server_name))
        })
    }

    fn candidates(&self, host: &[u8]) -> Candidates<'_, U> {
        let host = host::normalize(host);
        let of = |pattern: &[u8]| self.of_pattern(pattern);
        let parent = host.iter().position(|byte| *byte == b'.').filter(|_| self.has_wildcards);
        let of_wildcard = parent.map(|dot| of(&[b"*", &host[dot..]].concat())).unwrap_or_default();
        Candidates([of(&host), of_wildcard, of(Host::ANY.as_bytes())])
    }
}

/// Groups the routes of a host, the most specific first. Unchanged targets are taken from `previous`.
#[expect(clippy::mutable_key_type, reason = "patterns are compared by their text, and not by their caches")]
fn group_by_url<U>(routes: Vec<(Route, Arc<U>)>, previous: &[Targets<U>]) -> Arc<[Targets<U>]> {
    let mut known: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for target in previous.iter().flat_map(Targets::iter) {
        known.entry(Arc::as_ptr(&target.upstream)).or_default().push(target);
    }
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (route, upstream) in routes {
        let key = (route.scheme, route.path.clone(), route.conditions.clone(), route.priority);
        let of_upstream = known.get(&Arc::as_ptr(&upstream)).into_iter().flatten().copied();
        let mut of_url = of_upstream.filter(|target| target.route.has_same_requests(&route));
        let same = of_url.clone().find(|target| target.route == route).cloned();
        let replaced = of_url.next_back().map(Arc::as_ref);
        groups
            .entry(key)
            .or_default()
            .push(same.unwrap_or_else(|| Arc::new(Target::new(route, upstream, replaced))));
    }
    let mut groups: Vec<_> = groups
        .into_iter()
        .map(|((scheme, path, conditions, _), targets)| Targets::new(scheme, path, conditions, targets))
        .collect();
    groups.sort_by_key(|group| {
        (
            Reverse(group.path.path.len()),
            group.path.kind != PathKind::Exact,
            group.scheme,
            group.conditions.is_empty(),
        )
    });
    groups.into()
}

impl<'r, U> Candidates<'r, U> {
    /// Returns the routes that concern a scheme, the most specific first. A request without TLS also looks among the
    /// routes with it, to which it is redirected.
    fn eligible(&self, scheme: Scheme) -> impl Iterator<Item = &'r Targets<U>> + use<'r, U> {
        let excluded = if scheme == Scheme::Http { Scheme::Tls } else { Scheme::Http };
        self.0.into_iter().flatten().filter(move |group| group.scheme != excluded)
    }

    /// Returns the most specific route that matches. If that is in Traefik's order, so is the choice.
    fn find(&self, scheme: Scheme, is_match: impl Fn(&Targets<U>) -> bool) -> Option<&'r Targets<U>> {
        let mut groups = self.eligible(scheme);
        let first = groups.find(|group| is_match(group))?;
        if first.rank.is_none() {
            return Some(first);
        }
        Some(
            groups.fold(
                first,
                |best, group| if group.rank > best.rank && is_match(group) { group } else { best },
            ),
        )
    }

    /// Dot segments can lead to any path of the host, so that no route may have a restriction that the `chosen` one lacks.
    fn allows_dot_segments(&self, chosen: &Targets<U>, client: Scheme) -> bool {
        chosen.iter().all(|target| target.route.policy.allows_dot_segments())
            && chosen.conditions.is_empty()
            && !self.eligible(chosen.scheme).any(|other| chosen.admits_more_than(other, client))
    }

    /// Refuses a target that a backend may read as one of another route, whose restrictions the `chosen` one lacks.
    fn check(
        &self,
        chosen: &Targets<U>,
        target: &[u8],
        evaluation: &Evaluation<'_, impl Fields>,
    ) -> Result<(), PathRefusal> {
        for (prefix, stripped) in chosen.iter().filter_map(|it| it.strip_prefix(target)) {
            // Without the prefix `/a`, `/a..` is `/..`, and `/ab` is the same as `/a/b`.
            if path::normalize(&stripped).is_none() && !self.allows_dot_segments(chosen, evaluation.scheme())
            {
                return Err(PathRefusal::Invalid);
            }
            self.check_readings(
                chosen,
                &[prefix.trim_end_matches('/').as_bytes(), &stripped].concat(),
                evaluation,
            )?;
        }
        self.check_readings(chosen, target, evaluation)
    }

    fn check_readings(
        &self,
        chosen: &Targets<U>,
        target: &[u8],
        evaluation: &Evaluation<'_, impl Fields>,
    ) -> Result<(), PathRefusal> {
        let may_restrict = |group: &Targets<U>| {
            !std::ptr::eq(group, chosen) && (group.is_restricted || group.scheme != chosen.scheme)
        };
        let exclusions = || chosen.conditions.iter().filter(|condition| condition.excludes_paths());
        if !self.eligible(chosen.scheme).any(may_restrict) && exclusions().next().is_none() {
            return Ok(());
        }
        for path in readings(path::without_query(target)).ok_or(PathRefusal::Ambiguous)? {
            // A negation may be all that keeps a path from the public.
            if ![Case::Exact, Case::Any].into_iter().all(|case| evaluation.holds(exclusions(), &path, case)) {
                return Err(PathRefusal::Ambiguous);
            }
            let matches = |group: &Targets<U>, case: Case| {
                case.matches(&group.path, &path) && evaluation.holds(&group.conditions, &path, case)
            };
            let exact = self.find(chosen.scheme, |group| matches(group, Case::Exact));
            // Routes that differ only in case show that their backends tell them apart.
            let in_any_case = self.find(chosen.scheme, |group| {
                matches(group, Case::Any) && !group.differs_in_case_from(chosen)
            });
            let mut others = [exact, in_any_case].into_iter().flatten().filter(|group| may_restrict(group));
            if others.any(|other| chosen.admits_more_than(other, evaluation.scheme())) {
                return Err(PathRefusal::Ambiguous);
            }
        }
        Ok(())
    }
}

impl<U> Targets<U> {
    fn new(
        scheme: Scheme,
        path: PathMatch,
        conditions: Vec<Condition>,
        targets: Vec<Arc<Target<U>>>,
    ) -> Targets<U> {
        let rank = |route: &Route| Some((route.priority?, Reverse(scheme), route.policy.is_protected()));
        let rank = targets.iter().filter_map(|target| rank(&target.route)).max();
        let is_restricted = targets.iter().any(|target| target.is_restricted());
        Targets { scheme, path, conditions, rank, is_restricted, targets }
    }

    fn differs_in_case_from(&self, other: &Self) -> bool {
        self.path.path != other.path.path && self.path.path.eq_ignore_ascii_case(&other.path.path)
    }

    fn admits_more_than(&self, other: &Self, client: Scheme) -> bool {
        self.iter().any(|own| other.iter().any(|others| own.admits_more_than(others, client)))
    }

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
        for target in
            self.iter().filter(|target| target.route.is_redirect() || has_backends(&target.upstream))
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

    const USER: &str = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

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
        Request { scheme, client: [192, 0, 2, 1].into(), authority, target, method: b"GET", fields }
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
    fn most_specific_host_and_then_the_longest_path_wins() {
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
                Err(Reply { status, fields, .. }) => {
                    format!("{status} {}", fields.first("location").unwrap_or_default().escape_ascii())
                }
            };

            assert_eq!(found, expected, "{url}");
        }
    }

    /// Returns the upstream of a request, or the status of the reply.
    pub(crate) fn outcome(router: &Router<&'static str>, url: &str) -> String {
        match router.select(&request(url, &HeaderMap::new())) {
            Ok(targets) => targets.choose(|_| true).upstream.to_string(),
            Err(reply) => reply.status.to_string(),
        }
    }

    /// Returns the route of a router of Traefik, whose options follow its rule as ` | OPTION=VALUE`.
    fn traefik_routes(text: &str) -> Vec<Route> {
        let text = format!("rule={text}");
        let options = text.split(" | ").map(|option| option.split_once('=').unwrap());
        let options = options.map(|(option, value)| (format!("routers.r.{option}"), value));
        let middlewares = [("auth.basicauth.users", USER), ("strip.stripprefix.prefixes", "/app")];
        let labels =
            options.chain(middlewares.map(|(option, value)| (format!("middlewares.{option}"), value)));
        let labels = labels.map(|(label, value)| (format!("traefik.http.{label}"), value.to_owned()));
        LabelFormat::Traefik.parse(&labels.collect(), None).unwrap()
    }

    fn any_routes(text: &str) -> Vec<Route> {
        if text.contains('`') { traefik_routes(text) } else { routes(&text.replace("USER", USER)) }
    }

    /// Returns a router whose upstreams are named.
    pub(crate) fn named_router(services: &[(&'static str, &str)]) -> Router<&'static str> {
        let of = |(name, text): &(&'static str, &str)| {
            let upstream = Arc::new(*name);
            any_routes(text).into_iter().map(move |route| (route, upstream.clone()))
        };
        Router::default().with_routes(services.iter().flat_map(of))
    }

    #[test]
    fn path_that_may_be_read_as_that_of_a_restricted_route_gets_400() {
        let router = named_router(&[
            ("open", "a,a/Docs,b/public,b/größe,c,http://d,e"),
            ("secret", "a/admin,a/docs,a/x/y,b basic_auth=USER"),
            ("other", "c/api,d/tls"),
            ("limited", "e/login rate_limit=1/s"),
            ("limited", "e/upload body_limit=1k"),
            ("stripped", "Host(`f`) && PathPrefix(`/app`) | middlewares=strip"),
            ("secret", "Host(`f`) && PathPrefix(`/app/admin`) | middlewares=auth,strip"),
        ]);

        for (urls, expected) in [
            (r"a/ADMIN a/\admin a/;x/admin a/admin\x a/%5Cadmin a/%3B/Admin a/%2561dmin a/x;%2Fz/y", "400"),
            ("b/public;x b//public b/%70ublic b/public%2Fx e/LOGIN e/Upload http://d/TLS", "400"),
            ("f/appadmin f/app.. f/app./admin f/app;x/admin", "400"),
            (r"a/admin a//%61dmin a/admin;x a/admin/X\y a/docs b/PUBLIC", "secret"),
            (r"a/Other a/b;c//%2F\admin a/Docs a/admins b/public/X;y//%2F b/gr%C3%B6%C3%9Fe c/API", "open"),
            ("c//%61pi", "other"),
            ("f/app f/app/x f/apple", "stripped"),
        ] {
            for url in urls.split(' ') {
                let url = if url.starts_with("http:") { url.to_owned() } else { format!("https://{url}") };

                assert_eq!(outcome(&router, &url), expected, "{url}");
            }
        }
    }

    #[test]
    fn dot_segments_pass_only_with_the_option_and_where_they_evade_nothing() {
        let router = named_router(&[
            ("files", "a/files,b,c,d dot_segments=true strip_prefix=true"),
            ("site", "a"),
            ("office", "b/admin allow=10.0.0.0/8"),
            ("sso", "c/admin forward_auth=http://auth"),
            ("closed", "d/admin use=missing"),
        ]);

        for (urls, expected) in [
            ("a/files/.%2Fa.txt a/files/a/../b", "files"),
            ("a/./files a/files/%00 b/x/../admin c/x/../admin d/x/../admin b/ADMIN c/ADMIN d/ADMIN", "400"),
        ] {
            for url in urls.split(' ') {
                assert_eq!(outcome(&router, &format!("https://{url}")), expected, "{url}");
            }
        }
    }

    #[test]
    fn host_or_target_that_backends_read_differently_gets_400() {
        let router = named_router(&[("any", "http://*")]);
        let fields = HeaderMap::new();
        let absolute = Request { target: b"http://a/", ..request("http://b/", &fields) };

        for host in ["a.b..", ".a", "a..b", ".", "%61", "a;b", "a:x", "*", "*.a", "[a]", "[::1%25a]"] {
            assert_eq!(outcome(&router, &format!("http://{host}/")), "400", "{host}");
        }
        for host in ["", "a_b.c-d.:", "192.0.2.1:80", "[::1]"] {
            assert_eq!(outcome(&router, &format!("http://{host}/")), "any", "{host}");
        }
        assert_eq!(router.select(&absolute).err().map(|reply| reply.status), Some(400));
    }

    #[test]
    fn routers_of_traefik_are_in_its_order() {
        let router = named_router(&[
            ("site", "Host(`a`)"),
            ("metrics", "PathPrefix(`/metrics`) | middlewares=auth"),
            ("hosts", "Host(`b`) || Host(`long.b`) || Host(`longer.b`) | middlewares=auth"),
            ("api", "Host(`b`) && PathPrefix(`/api`)"),
            ("raised", "Host(`b`) && Path(`/health`) | priority=100"),
            ("lowered", "Host(`a`) && PathPrefix(`/low`) | priority=-1"),
            ("plain", "Host(`c`) | entrypoints=web"),
            ("tie", "Host(`d`) | priority=22"),
            ("own", "e"),
        ]);

        for (url, expected) in [
            ("https://a/", "site"),
            ("http://a/", "308"),
            ("https://a/metrics", "metrics"),
            ("https://a/low", "site"),
            ("https://b/api", "hosts"),
            ("https://b/health", "raised"),
            ("http://c/", "plain"),
            ("http://c/metrics", "308"),
            ("https://d/metrics", "metrics"),
            ("https://e/metrics", "own"),
        ] {
            assert_eq!(outcome(&router, url), expected, "{url}");
        }
    }

    #[test]
    fn route_that_takes_a_request_of_another_is_known_to_precede_it() {
        let own =
            ["http://a.b", "http://*.b/x", "http://*", "a.b", "a.b/x", "a.b/x/y", "*/x", "c.b", "tls://a.b"];
        let traefik = [
            "Host(`a.b`) | priority=5",
            "Host(`a.b`) && Path(`/x`) | entrypoints=web",
            "PathPrefix(`/x`) | middlewares=auth",
            "PathPrefix(`/X`) | middlewares=auth | priority=99",
            "PathPrefix(`/`) | priority=1",
            "HostRegexp(`^a`) && !Path(`/x`)",
        ];
        let paths = ["/", "/x", "/xy", "/x/y"];
        let origins = ["http://a.b", "https://a.b", "http://c.b", "https://c.b", "http://d", "https://d"];
        let urls: Vec<String> =
            origins.iter().flat_map(|it| paths.map(|path| format!("{it}{path}"))).collect();

        for (old, new) in
            own.iter().chain(&traefik).flat_map(|old| own.iter().chain(&traefik).map(move |new| (old, new)))
        {
            let (before, after) =
                (named_router(&[("old", old)]), named_router(&[("old", old), ("new", new)]));
            let is_taken = |url: &&String| outcome(&before, url) == "old" && outcome(&after, url) != "old";

            let taken = urls.iter().find(is_taken);

            let may_precede = any_routes(new)[0].may_precede(&any_routes(old)[0]);
            assert!(taken.is_none() || may_precede, "{new} takes {taken:?} from {old}");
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

    #[test]
    fn refusal_of_dot_segments_names_the_forward_authentication_of_a_set() {
        let mut route = routes("a dot_segments=true").remove(0);
        route.policy.middlewares.extend(routes("a forward_auth=http://auth").remove(0).policy.middlewares);
        let router = Router::default().with_routes([(route, Arc::new(()))]);

        let reply = router.select(&request("https://a/b/../c", &HeaderMap::new())).err().unwrap();

        assert!(reply.status == 400 && reply.body.ends_with(b"with forward_auth\n"));
    }
}
