//! Random routers of Traefik, and requests for them.

use std::collections::BTreeSet;

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

/// The labels below `traefik.http.middlewares.`, with `ann:password` as the user.
pub const MIDDLEWARES: &str = "\
add.addprefix.prefix=/v1
anyone.ipallowlist.sourcerange=0.0.0.0/0
office.ipAllowList.sourceRange=203.0.113.0/24, ::1
auth.basicauth.users=ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=
auth.basicauth.realm=staff
auth.basicauth.headerField=X-User
auth.basicauth.removeHeader=T
both.chain.middlewares=custom,strip@swarm,marked@file
cors.headers.accessControlAllowOriginList=https://app.test
cors.headers.accessControlAllowMethods=GET, PUT
cors.headers.accessControlMaxAge=60
cors.headers.addVaryHeader=1
custom.headers.customRequestHeaders.X-Forwarded-Port=8443
custom.headers.customRequestHeaders.X-Version=
custom.headers.customResponseHeaders.X-Frame-Options=SAMEORIGIN
custom.headers.frameDeny=true
https.redirectscheme.scheme=https
moved.redirectregex.regex=^https?://([\\w-.]+)/api/(.*)
moved.redirectregex.replacement=https://www.$1/${2}
moved.redirectregex.permanent=True
path.replacepath.path=/index
proto.headers.customRequestHeaders.X-Forwarded-Proto=https
regex.replacepathregex.regex=^/api/?(.*)$
regex.replacepathregex.replacement=/${1}
secure.headers.stsSeconds=600
secure.headers.stsPreload=true
secure.headers.stsIncludeSubdomains=true
secure.headers.browserXssFilter=true
secure.headers.contentTypeNosniff=true
secure.headers.referrerPolicy=no-referrer
secure.headers.sslRedirect=true
sso.forwardauth.address=http://a:8080/verify
sso.forwardauth.authResponseHeaders=Content-Type,X-User
sso.forwardauth.maxResponseBodySize=8192
strip.stripprefix.prefixes=/api,/docs/
stripregex.stripprefixregex.regex=^/docs";

const MATCHERS: [&str; 12] = [
    "Path(`/api`)",
    "PathPrefix(`/api`)",
    "PathPrefix(\"/api/users\")",
    "PathPrefix(`/docs/`)",
    r"PathRegexp(`\.(css|js)$`)",
    "Method(`POST`)",
    "Header(`X-Version`, `2`)",
    "HeaderRegexp(`origin`, `app`)",
    "Query(`q`, `a b`)",
    "QueryRegexp(`page`, `^[0-9]+$`)",
    "ClientIP(`203.0.113.0/24`)",
    "HostRegexp(`^www`)",
];
const PATHS: [&str; 8] =
    ["/", "/api", "/api/", "/apis", "/api/users/1", "/api/a%20b.js", "/docs", "/docs/a.css"];
const QUERIES: [&str; 5] = ["", "", "?q=a+b", "?page=x&page=2", "?q=a%20b&page="];
const HEADERS: [&str; 6] = [
    "Authorization: Basic YW5uOnBhc3N3b3Jk",
    "X-Version: 2",
    "X-User: bob",
    "X-Forwarded-Host: other.test",
    "Origin: https://app.test",
    "Access-Control-Request-Method: PUT",
];

#[derive(Debug)]
pub struct Router {
    pub name: String,
    pub service: &'static str,
    pub options: Vec<String>,
}

#[derive(Debug)]
pub struct Request {
    pub method: &'static str,
    pub url: String,
    pub headers: Vec<&'static str>,
}

/// Returns routers for the hosts `SITE.test` and `www.SITE.test`. Their priorities differ, since Traefik does not define the
/// order of equal ones.
pub fn routers(random: &mut StdRng, site: &str, services: &[&'static str]) -> Vec<Router> {
    let hosts = [
        format!("Host(`{site}.test`)"),
        format!("(Host(`{site}.test`) || Host(`WWW.{site}.test`))"),
        format!(r"HostRegexp(`^(www\.)?{site}\.test$`)"),
    ];
    let names: BTreeSet<&str> = MIDDLEWARES.lines().filter_map(|line| line.split('.').next()).collect();
    let names = Vec::from_iter(names);
    let mut priorities = BTreeSet::new();
    let router = |number| {
        let host = hosts.choose(random)?;
        let rule = if number == 0 { host.clone() } else { format!("{host} && {}", expression(random, 2)) };
        let priority = if random.random_bool(0.3) { random.random_range(1..120) } else { 0 };
        let count = random.random_range(1..4);
        let mut middlewares: Vec<&str> = names.choose_multiple(random, count).copied().collect();
        // Traefik's later middlewares would take this header for the scheme.
        middlewares.sort_by_key(|name| *name == "proto");
        // Between `stripprefix` and these, Traefik's `redirectscheme` turns an empty path into `/`.
        if matches!(middlewares[..], ["both" | "strip" | "stripregex", "https", "add" | "path"]) {
            middlewares.swap(0, 1);
        }
        let mut options = vec![
            format!("rule={rule}"),
            format!("priority={priority}"),
            format!("middlewares={}", middlewares.join(",")),
            "entrypoints=web,websecure".to_owned(),
        ];
        options.extend(random.random_bool(0.05).then(|| "service=noop@internal".to_owned()));
        let router = Router { name: format!("{site}-{number}"), service: services.choose(random)?, options };
        priorities.insert(if priority == 0 { rule.len() } else { priority }).then_some(router)
    };
    (0..4).filter_map(router).collect()
}

fn expression(random: &mut StdRng, depth: u32) -> String {
    let negation = if random.random_bool(0.25) { "!" } else { "" };
    if depth == 0 || random.random_bool(0.4) {
        return format!("{negation}{}", MATCHERS.choose(random).unwrap());
    }
    let operator = ["&&", "||"].choose(random).unwrap();
    format!("{negation}({} {operator} {})", expression(random, depth - 1), expression(random, depth - 1))
}

pub fn request(random: &mut StdRng, site: &str) -> Request {
    let mut pick = |items: &[&'static str]| *items.choose(random).unwrap();
    Request {
        method: pick(&["GET", "GET", "POST", "OPTIONS"]),
        url: [
            pick(&["http://", "https://"]),
            pick(&["", "", "www."]),
            site,
            ".test",
            pick(&PATHS),
            pick(&QUERIES),
        ]
        .concat(),
        headers: HEADERS.into_iter().filter(|_| random.random_bool(0.5)).collect(),
    }
}
