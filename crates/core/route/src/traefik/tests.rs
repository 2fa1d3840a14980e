use std::time::Duration;

use super::*;
use crate::{Conflict, LabelFormat, RateLimit, Reference};

const USER: &str = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

/// Returns labels that are written between ` | `, with `r.`, `s.` and `m.` for routers, services and middlewares.
fn labels(text: &str) -> Labels {
    let label = |key: &str| match key.split_once('.') {
        Some(("r", rest)) => format!("traefik.http.routers.{rest}"),
        Some(("s", rest)) => format!("traefik.http.services.{rest}"),
        Some(("m", rest)) => format!("traefik.http.middlewares.{rest}"),
        _ => format!("traefik.{key}"),
    };
    let pairs = text.split(" | ").map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(key, value)| (label(key), value.to_owned())).collect()
}

/// Parses labels beside those of a router `a`, which they may replace.
fn parse(text: &str) -> Result<Vec<Route>, Error> {
    LabelFormat::Traefik.parse(&labels(&format!("r.a.rule=Host(`a`) | {text}")), None)
}

#[test]
fn rules_become_urls_with_conditions() {
    for (rule, expected) in [
        ("Host(`a`) && !(Path(`/b`) || Method(`GET`))", "https://a 2"),
        ("Host(`a`) && !(Path(`/b`) && Method(`GET`))", "https://a 1, https://a 1"),
        ("!(!Host(`a`) || !PathPrefix(`/b`))", "https://a/b 0"),
        ("!Host(`a`, `b`)", "https://* 2"),
        ("Host(`*.b`) && Host(`a.b`) && PathPrefix(`/c/d`) && PathPrefix(`/c`)", "https://a.b/c/d 0"),
        ("Host(`a`, `b`) && Host(`b`, `c`)", "https://b 0"),
        ("Host(`a`) || Host(`a`)", "https://a 0"),
        ("HostRegexp(`^a{2}$`) && Path(`/b`)", "https://*/b 1"),
    ] {
        let routes = parse(&format!("r.a.rule={rule}")).unwrap();

        let found: Vec<_> =
            routes.iter().map(|route| format!("{route} {}", route.conditions.len())).collect();
        assert_eq!(found.join(", "), expected, "{rule}");
    }
}

#[test]
fn all_refused_labels_are_named_at_once() {
    let cases = [
        ("tcp.routers.a.rule=HostSNI(`*`)", "publish the port"),
        ("https.routers.a.middlewares=auth", "check its spelling"),
        ("r.a.entrypoints=internal", "and not internal"),
        ("r.a.middlewares=auth@consul", "NAME@file"),
        ("r.a.tls.options=mutual@file", "only the value default"),
        ("r.a.service=api@internal", "must be defined"),
        ("r.b.rule=HostRegexp(`{any:.+}`)", "syntax of Traefik 2"),
        ("r.c.rule=Query(`a=b`)", "write Query(`NAME`, `VALUE`)"),
        (r#"r.d.rule=PathRegexp("\\.php")"#, "between backticks"),
        ("r.e.rule=Path(`/a`) && PathPrefix(`/a/b`)", "use ||"),
        ("r.f.rule=HostSNI(`a`)", "HostSNI is no matcher"),
        ("s.a.loadbalancer.server.scheme=https", "http or h2c"),
        ("s.a.loadbalancer.healthcheck.path=/", "a health check"),
        ("r.a.observability.accessLogs=true", "access_log=true"),
        ("m.a.plugin.waf.enabled=true", "does not support"),
        ("m.b.chain.middlewares=b", "contains itself"),
        ("m.c.ipAllowList.sourceRange=", "1000"),
        ("m.c.ipAllowList.ipStrategy.depth=1", "--trusted-proxies"),
        ("m.d.headers.allowedhosts=a", "does not support"),
        ("m.d.headers.accesscontrolallowmethods=GET\r\nX: y", "a comma-separated list"),
        ("m.e.stripprefixregex.regex=/[a-z]+", "use replacepathregex"),
    ];

    let message = parse(&cases.map(|(label, _)| label).join(" | ")).unwrap_err().to_string();

    assert_eq!(message.lines().count(), cases.len(), "{message}");
    for (label, expected) in cases {
        let start = format!("invalid label {}: ", labels(label).pop_first().unwrap().0);
        assert!(
            message.lines().any(|line| line.starts_with(&start) && line.contains(expected)),
            "{label}: {message}"
        );
    }
}

#[test]
fn incomplete_or_contradictory_middlewares_are_refused() {
    for (text, expected) in [
        ("m.a.forwardauth.trustforwardheader=true", "forwardauth.address: it is missing"),
        ("m.a.basicauth.realm=staff", "basicauth.users: it is missing"),
        ("m.a.compress=true | m.a.addprefix.prefix=/a", "also has the type addprefix"),
        ("r.a.Middlewares=auth | r.a.middlewares=gzip", "only in case"),
        ("m.a.ratelimit.average=1 | m.a.ratelimit.period=9000h", "more than a year"),
    ] {
        let message = parse(text).unwrap_err().to_string();

        assert!(message.contains(expected), "{text}: {message}");
    }
}

#[test]
fn labels_that_traefik_ignores_are_warned_about() {
    let text = "port=80 | frontend.rule=Host:b | constraint-label=public | m.a.headers.SSLRedirect=true | r.a.tls.domains[0].main=a";

    let warnings = traefik_warnings(&labels(text)).concat();

    assert_eq!(parse(text).unwrap(), parse("enable=1").unwrap());
    assert!(labels(text).keys().all(|label| warnings.contains(label)), "{warnings}");
    assert!(traefik_warnings(&labels("enable=1 | swarm.network=a | r.a.tls=true")).is_empty());
}

#[test]
fn middleware_with_only_ignored_options_is_defined() {
    let routes = parse("m.a.headers.sslredirect=true | r.a.middlewares=a").unwrap();

    assert_eq!(routes[0].policy.middlewares, []);
}

#[test]
fn case_distinguishes_middlewares() {
    let text = "m.Gzip.compress=true | r.a.middlewares=Gzip,gzip";

    let routes = parse(text).unwrap();

    let other = Middleware::Reference(Reference::Middleware("gzip".into()));
    assert_eq!(routes[0].policy.middlewares, [Middleware::Compress, other]);
}

#[test]
fn chains_are_expanded_and_other_names_stay_references() {
    let defined = "m.all.chain.middlewares=SSO@file,gzip@swarm,other@docker | m.gzip.compress=true";
    let expected = [
        Middleware::Reference(Reference::Set("sso".into())),
        Middleware::Compress,
        Middleware::Reference(Reference::Middleware("other".into())),
    ];

    let routes = parse(&format!("{defined} | r.a.middlewares=all")).unwrap();

    assert_eq!(routes[0].policy.middlewares, expected);
    assert_eq!(traefik_middlewares(&labels(defined))["all"], expected);
    assert_eq!(LabelFormat::Traefik.parse(&labels(defined), None), Ok(Vec::new()));
    assert!(traefik_middlewares(&labels(&format!("{defined} | m.gzip.plugin.a=b"))).is_empty());
}

#[test]
fn rate_limit_has_the_bucket_of_traefik() {
    for (options, expected) in [
        ("average=100", Some((1, 10))),
        ("average=6 burst=50 period=1m", Some((50, 500_000))),
        ("average=1 period=2", Some((1, 2000))),
        ("average=0 burst=5", None),
    ] {
        let text: Vec<_> = options.split(' ').map(|option| format!("m.a.ratelimit.{option}")).collect();

        let steps = &traefik_middlewares(&labels(&text.join(" | ")))["a"];

        let limit = |(burst, millis): (u32, u64)| RateLimit {
            requests: burst.try_into().unwrap(),
            period: Duration::from_millis(millis),
        };
        assert_eq!(steps, expected.map(limit).map(Middleware::RateLimit).as_slice(), "{options}");
    }
}

#[test]
fn middlewares_keep_their_order() {
    let text = format!(
        "r.a.entrypoints=web | r.a.middlewares=a,b | m.a.basicauth.users={USER} | m.b.redirectscheme.scheme=https"
    );

    let routes = parse(&text).unwrap();

    assert!(routes[0].policy.middlewares[0].is_protection());
}

#[test]
fn routers_share_a_url_with_other_conditions_or_priorities() {
    let route = |text| parse(text).unwrap().remove(0);

    for (text, expected) in [
        ("r.a.priority=1", Some(Conflict::SameUrl)),
        ("r.a.priority=2", None),
        ("r.a.priority=1 | r.a.rule=Host(`a`) && Method(`GET`)", None),
    ] {
        assert_eq!(route(text).conflict_with(&route("r.a.priority=1")), expected, "{text}");
    }
}

#[test]
fn route_with_conditions_lacks_a_field_that_older_builds_require() {
    for (rule, has_host) in [("Host(`a`)", true), ("Host(`a`) && ClientIP(`::1`) && !PathRegexp(`b`)", false)]
    {
        let route = parse(&format!("r.a.rule={rule}")).unwrap().remove(0);

        let json = serde_json::to_value(&route).unwrap();

        assert_eq!(json.get("host").is_some(), has_host);
        assert_eq!(serde_json::from_value::<Route>(json).unwrap(), route);
    }
}

#[test]
fn rules_chains_and_errors_are_bounded() {
    let repeat = |count, item: fn(usize) -> String| (0..count).map(item).collect::<Vec<_>>().join(" | ");
    let chains =
        repeat(7, |level| format!("m.{level}.chain.middlewares={}", format!("{},", level + 1).repeat(50)));

    for (text, expected) in [
        (format!("r.a.rule={}", ["!Path(`/a`)"; 33].join("&&")), "32 matchers"),
        (format!("r.a.rule=!({})", ["Path(`/a`) && Host(`a`)"; 10].join("||")), "1000 alternatives"),
        (repeat(10, |level| format!("m.{level}.chain.middlewares={}", level + 1)), "8 levels"),
        (format!("{chains} | m.7.compress=true"), "64"),
        (format!("{chains} | m.7.compress=false"), "16 MiB"),
        (repeat(500, |number| format!("udp.{number}=1")), "publish"),
    ] {
        let message = parse(&text).unwrap_err().to_string();

        assert!(message.contains(expected) && message.lines().count() <= 100, "{message}");
    }
}

#[test]
fn negative_limit_of_authentication_responses_is_none() {
    for (text, expected) in [("8192", Some(8192)), ("0", Some(0)), ("-1", None)] {
        let text = format!("m.a.forwardauth.address=http://a | m.a.forwardauth.maxResponseBodySize={text}");

        let steps = &traefik_middlewares(&labels(&text))["a"];

        assert!(
            matches!(&steps[0], Middleware::ForwardAuth(auth) if auth.body_limit_bytes == expected),
            "{text}"
        );
    }
}
