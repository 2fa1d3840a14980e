use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const ROUTE_LABEL: &str = label::ROUTE.name;
const APR1: &str = "$apr1$salt$Xxd1irWT9ycqoYxGFn4cb.";

/// Returns labels that are written as `KEY=VALUE` between ` | `.
fn labels(prefix: &str, text: &str) -> Labels {
    let pairs = text.split(" | ").map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(key, value)| (format!("{prefix}{key}"), value.to_owned())).collect()
}

fn parse(prefix: &str, text: &str) -> Result<Vec<Route>, Error> {
    let labels = labels(prefix, text);
    LabelFormat::detect(&labels).unwrap().parse(&labels, None)
}

fn describe(routes: &[Route]) -> String {
    routes.iter().map(|route| format!("{route} {}", route.port)).collect::<Vec<_>>().join(", ")
}

#[test]
fn urls_are_read_as_people_write_them() {
    for (text, expected) in [
        ("route=https://shop.example.com/api", "https://shop.example.com/api 80"),
        ("route=Shop.Example.com.", "https://shop.example.com 80"),
        (
            "route= HTTP://a:80/ ,\r\n https://a:443/api/* | route.port= 8080",
            "http://a 8080, https://a/api 8080",
        ),
        ("route=http://*.a/b/ tls://b http://*", "http://*.a/b 80, tls://b 443, http://* 80"),
        (
            "route=a/größe | routes.admin=a/admin | routes.admin.port=9",
            "https://a/größe 80, https://a/admin 9",
        ),
    ] {
        assert_eq!(describe(&parse("drover.", text).unwrap()), expected, "{text}");
    }
}

#[test]
fn options_apply_to_all_urls_of_their_label() {
    let text = format!(
        "=a/x,b | .weight=10% | .certificate=crt, key | .strip_prefix=True | .basic_auth=ann:{APR1}\r\n | \
         .rate_limit=5/m | .body_limit=10 MB | .sticky=true | .compress=yes | .hsts=60 | .redirect=https://c/"
    );

    let routes = parse(ROUTE_LABEL, &text).unwrap();

    let user = User { name: "ann".into(), scheme: HashScheme::Apr1, hash: APR1.into() };
    let middlewares = vec![
        Middleware::Hsts(60),
        Middleware::RateLimit(RateLimit { requests: 5.try_into().unwrap(), period: Duration::from_secs(60) }),
        Middleware::Redirect(Redirect::Url("https://c".into())),
        Middleware::BasicAuth(BasicAuth::new(vec![user])),
        Middleware::BodyLimit(10 << 20),
        Middleware::StripPrefix(vec!["/x".into()]),
        Middleware::Compress,
    ];
    let mut expected = Policy { middlewares, sticky_cookie: Some("drover_replica".into()) };
    assert_eq!(routes[0].policy, expected);
    expected.middlewares.retain(|it| !matches!(it, Middleware::StripPrefix(_)));
    assert_eq!(routes[1].policy, expected);
    assert_eq!((routes[1].weight, routes[1].certificate_secrets.join("+")), (Some(10), "crt+key".into()));
}

#[test]
fn options_have_the_common_grammars_unless_a_value_has_another_meaning() {
    let policy = |option: &str| parse(ROUTE_LABEL, &format!("=a | .{option}")).unwrap().remove(0).policy;

    assert_eq!(policy("body_limit=1.5g").body_limit_bytes(), Some(3 << 29));
    assert_eq!(policy("compress=1").middlewares, [Middleware::Compress]);
    assert_eq!(policy("sticky=t").sticky_cookie.as_deref(), Some("t"));
    let hsts = ["0", "1", "1.5h", "n"].map(|text| policy(&format!("hsts={text}")).middlewares.pop());
    assert_eq!(hsts, [Some(0), Some(1), Some(5400), None].map(|seconds| seconds.map(Middleware::Hsts)));
}

#[test]
fn errors_name_the_label_and_the_remedy() {
    for (text, expected) in [
        ("=", "drover.route: it is empty"),
        ("=ftp://a", "use https://, http:// or tls://"),
        ("=a:8080", "the option port names that of the container"),
        ("=bücher.example.com", "Punycode"),
        ("=a.*.b", "is not a host name"),
        ("=a/b?c=d", "write a plain path"),
        ("=a/b/../c", "no empty, . or .. segments"),
        ("=a a/", "has the route https://a twice"),
        ("=a tls://a", "both a tls:// and an https:// route"),
        ("=tls://a/b", "cannot see"),
        ("=tls://a | .compress=true", "only the options port and weight"),
        (".port=80", "the label drover.route with the URL is missing"),
        ("=a | .prot=80", "drover.route.prot: the option is unknown: routes have port,"),
        ("=a | .port=0", "from 1 to 65535"),
        ("=a | .rate_limit=100", "such as 100/s"),
        ("=a | .body_limit=0.1", "a size above 0"),
        ("=a | .basicauth=a", "(did you mean drover.route.basic_auth?)"),
        ("=a | .sticky=a;b", "the name of a cookie"),
        ("=a | .redirect=https://b\r\nX: y", "is not a URL"),
        ("=a | .certificate=/etc/a.pem", "names of up to 4 secrets"),
        ("=a | .basic_auth=ann:secret", "the password of ann is not a hash"),
        ("=a | .basic_auth=ann:$$apr1$$a$$b", "needed only in compose files"),
    ] {
        let error = parse(ROUTE_LABEL, text).unwrap_err().to_string();

        assert!(error.contains(expected) && !error.contains("secret\""), "{text}: {error}");
    }
}

#[test]
fn common_labels_of_traefik_become_routes() {
    let text = format!(
        "routers.a.rule=Host(`a`, `b`) && (PathPrefix(`/api`) || Path(\"/x\")) | routers.a.TLS.certResolver=le | \
         routers.a.middlewares=auth@docker,strip | routers.b.rule=Host(`a`) | routers.b.entrypoints=web | \
         routers.b.middlewares=secure | middlewares.secure.redirectscheme.scheme=https | \
         middlewares.secure.redirectscheme.permanent=true | middlewares.auth.basicauth.users=ann:{APR1} | \
         middlewares.strip.stripprefix.prefixes=/api | services.s.loadbalancer.server.port=3000"
    );

    let routes = parse("traefik.http.", &text).unwrap();

    let expected =
        "https://a/api 3000, https://a/x 3000, https://b/api 3000, https://b/x 3000, http://a 3000";
    assert_eq!(describe(&routes), expected);
    assert_eq!((routes[0].path.kind, routes[1].path.kind), (PathKind::Prefix, PathKind::Exact));
    assert!(routes[0].policy.is_protected());
    assert_eq!(routes[0].policy.middlewares[1], Middleware::StripPrefix(vec!["/api".into()]));
    assert_eq!(routes[4].policy.middlewares, [Middleware::Redirect(Redirect::Https { is_permanent: true })]);
}

#[test]
fn invalid_labels_of_traefik_are_refused_by_name() {
    for (text, expected) in [
        ("routers.a.rule=Host(a)", "expected a value between backticks before a)"),
        ("routers.a.rule=Host(`a`) && Host(`b`)", "use ||"),
        ("routers.a.rule=Host(`a`) | routers.a.entrypoints=internal", "and not internal"),
        ("routers.a.rule=Host(`a`) | routers.a.service=api@internal", "the service api@internal"),
        ("routers.a.tls=true", "traefik.http.routers.a.rule: it is missing"),
    ] {
        let error = parse("traefik.http.", text).unwrap_err().to_string();

        assert!(error.contains(expected), "{text}: {error}");
    }
}

fn parse_traefik(text: &str) -> Result<Vec<Route>, Error> {
    LabelFormat::Traefik.parse(&labels("traefik.", &text.replace("r.", "http.routers.")), None)
}

#[test]
fn router_without_entry_points_has_https() {
    let auth = format!("http.middlewares.m.basicauth.users=ann:{APR1}");
    let pair = "r.a.rule=Host(`a`) | r.b.rule=Host(`a`) | r.b.tls=true";

    for (text, expected) in [
        ("r.a.rule=Host(`a`)".to_owned(), Ok("https://a 80")),
        ("r.a.rule=Host(`a`) | r.a.entrypoints=web".to_owned(), Ok("http://a 80")),
        (pair.to_owned(), Ok("https://a 80")),
        (format!("{pair} | r.a.middlewares=m | r.b.middlewares=m | {auth}"), Ok("https://a 80")),
        (format!("{pair} | r.a.middlewares=m | {auth}"), Err("the service has the route https://a twice")),
    ] {
        let found =
            parse_traefik(&text).map(|routes| describe(&routes)).map_err(|error| error.reason.to_string());

        assert_eq!(found.as_deref().map_err(String::as_str), expected, "{text}");
    }
}

#[test]
fn labels_have_the_priorities_and_booleans_of_traefik() {
    for (label, expected) in [
        ("enable=1", Some(9)),
        ("enable=T", Some(9)),
        ("enable=yes", None),
        ("r.a.priority=0", Some(9)),
        ("r.a.priority=-3", Some(-3)),
        ("r.a.priority=010", None),
        ("r.a.priority=high", None),
    ] {
        let routes = parse_traefik(&format!("r.a.rule=Host(`a`) | {label}"));

        assert_eq!(routes.ok().and_then(|routes| routes[0].priority), expected, "{label}");
    }
}

#[test]
fn route_precedes_by_specificity_or_by_priority() {
    let route = |text: &str| match text.contains('`') {
        true => parse_traefik(&format!("r.a.rule={text}")).unwrap().remove(0),
        false => parse(ROUTE_LABEL, &format!("={text}")).unwrap().remove(0),
    };

    for (one, other, expected) in [
        ("a/b", "a", (true, false)),
        ("a", "*/b", (true, false)),
        ("a", "b", (false, false)),
        ("a/b", "a/c", (false, false)),
        ("tls://a", "http://a", (false, false)),
        ("PathPrefix(`/b`)", "Host(`a`)", (true, false)),
        ("PathPrefix(`/b`) | r.a.priority=1", "Host(`a`)", (false, true)),
        ("PathPrefix(`/b`) | r.a.priority=999", "a", (false, true)),
    ] {
        let (first, second) = (route(one), route(other));

        assert_eq!((first.may_precede(&second), second.may_precede(&first)), expected, "{one} {other}");
    }
}

#[test]
fn options_and_rules_that_multiply_are_refused() {
    let hosts: Vec<String> = (0..600).map(|number| format!("h{number}")).collect();
    let (urls, rule) = (hosts.join(","), format!("Host(`{}`)", hosts.join("`,`")));
    let users = format!("={urls} | .basic_auth={}:{APR1}", "a".repeat(100_000));

    let errors = [
        parse(ROUTE_LABEL, &users),
        parse("traefik.http.routers.", &format!("a.rule={rule} | b.rule={rule} | b.tls=true")),
    ];

    let [options, rules] = errors.map(|result| result.unwrap_err().reason.to_string());
    assert!(options.contains("16 MiB") && rules.contains("1000 routes"), "{options} {rules}");
}

#[test]
fn own_labels_come_first_and_traefik_can_be_disabled() {
    for (text, expected) in [
        ("drover.route=a | traefik.enable=true", Some(LabelFormat::Drover)),
        ("traefik.enable=true", Some(LabelFormat::Traefik)),
        ("traefik.enable=false | traefik.port=80", None),
        ("traefik.enable=0", None),
        ("traefik.enable=true | Traefik.Enable=F", None),
        ("drover.router=a", None),
    ] {
        assert_eq!(LabelFormat::detect(&labels("", text)), expected, "{text}");
    }
}

#[test]
fn services_share_a_url_only_with_weights() {
    for (one, other, expected) in [
        ("=a", "=a/", Some(Conflict::SameUrl)),
        ("=a | .weight=1", "=a", Some(Conflict::SameUrl)),
        ("=a | .weight=1", "=a | .weight=0", None),
        ("=a", "=a/b", None),
        ("=a", "=http://a", None),
        ("=a/b", "=tls://a", Some(Conflict::Passthrough)),
    ] {
        let [one, other] = [one, other].map(|text| parse(ROUTE_LABEL, text).unwrap().remove(0));

        assert_eq!(
            (one.conflict_with(&other), other.conflict_with(&one)),
            (expected, expected),
            "{one} {other}"
        );
    }
}

#[test]
fn huge_input_is_refused_with_a_short_message() {
    let urls: Vec<String> = (0..100_000).map(|number| format!("h{number}")).collect();
    let alternatives = |name: &str| format!("{name}({})", ["`/a`"; 900].join(","));
    let product = format!("{} && Host({})", alternatives("Path"), ["`a`"; 900].join(","));

    for (prefix, text, expected) in [
        (ROUTE_LABEL, format!("={}", urls.join(",")), "1000 routes"),
        (ROUTE_LABEL, format!("=a/{}", "x".repeat(1 << 20)), "2048 bytes"),
        ("traefik.http.routers.a.rule", format!("={}", "(".repeat(1 << 20)), "levels of parentheses"),
        ("traefik.http.routers.a.rule", format!("={product}"), "1000 alternatives"),
    ] {
        let error = parse(prefix, &text).unwrap_err().to_string();

        assert!(error.contains(expected) && error.len() < 400, "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn route_round_trips(url in "(http://|tls://)?(\\*\\.)?[a-cA.é]{1,5}(/[a-c./é*]{0,6})?") {
        if let Ok(routes) = parse(ROUTE_LABEL, &format!("={url}")) {
            prop_assert_eq!(&parse(ROUTE_LABEL, &format!("={}", routes[0])).unwrap(), &routes);
        }
    }

    #[test]
    fn any_rule_has_routes_or_an_error(rule in "(Host\\(|Path\\(|`a`|`/é`|`|\\(|\\)|,|&&|\\|\\||é){0,12}") {
        match parse("traefik.http.routers.a.rule", &format!("={rule}")) {
            Ok(routes) => prop_assert!(!routes.is_empty()),
            Err(error) => prop_assert_eq!(error.label, "traefik.http.routers.a.rule"),
        }
    }
}
