use std::sync::Arc;

use http::{HeaderMap, Method, Response};
use route::{AuthServer, Cors, ForwardAuth, Header, HeaderName, Pattern, Redirect, Rewrite, Substitution};

use super::*;
use crate::router::tests::routes;
use crate::{AuthError, Router, Target};

/// Admits requests as `ann` unless their host is `admin`, and never answers those for `/hang`.
struct Server;

impl AuthTransport for Server {
    async fn send(
        &self,
        _: &AuthServer,
        _: Method,
        fields: HeaderMap,
    ) -> Result<Response<Vec<u8>>, AuthError> {
        if fields["x-forwarded-uri"] == "/hang" {
            std::future::pending::<()>().await;
        }
        Ok(Response::builder()
            .status(if fields["x-forwarded-host"] == "admin" { 401 } else { 200 })
            .header("x-auth-user", "ann")
            .header("content-length", "2")
            .body(b"ok".to_vec())
            .unwrap())
    }
}

/// Returns the reply to a request for `http://a`, or its head and the fields of its response. Lines end with `|`.
async fn run(middlewares: &[Middleware], line: &str, fields: &str) -> String {
    let mut route = routes("http://a/old").remove(0);
    route.policy.middlewares = middlewares.to_vec();
    let mut bytes = format!("{line} HTTP/1.1|Host: a|{fields}|").replace('|', "\r\n").into_bytes();
    let client = Client { scheme: Scheme::Http, address: "::ffff:192.0.2.1".parse().unwrap() };
    let target = Arc::new(Target::new(route, Arc::new(()), None));
    let (start, mut fields) = match target.admit(&mut http1::Head::new(&mut bytes, 0), client, &Server).await
    {
        Ok(admitted) => {
            let mut fields = FieldList::default();
            admitted.filter_response(200, &mut fields, "task");
            (String::from_utf8(bytes).unwrap().replace("\r\n", "|").replace(" HTTP/1.1|Host: a", ""), fields)
        }
        Err(reply) => (format!("{}|", reply.status), reply.fields),
    };
    fields.remove("content-type");
    fields
        .iter()
        .fold(start, |text, (name, value)| format!("{text}{name}: {}|", String::from_utf8_lossy(value)))
}

fn options(text: &str) -> Vec<Middleware> {
    routes(&format!("a {text}")).remove(0).policy.middlewares
}

#[tokio::test]
async fn address_lists_and_missing_sets_refuse_requests() {
    for (text, expected) in [
        ("allow=::1,192.0.2.9/24", "GET /||"),
        ("allow=192.0.2.2,::/0", "403|"),
        ("allow=192.0.2.0/24 deny=192.0.2.1", "403|"),
        ("deny=192.0.3.0/24", "GET /||"),
        ("use=missing", "503|"),
    ] {
        assert_eq!(run(&options(text), "GET /", "").await, expected, "{text}");
    }
}

#[tokio::test]
async fn redirects_keep_the_method_and_let_no_client_choose_the_host() {
    let url = || Redirect::Url("https://b".into());
    let regex = |pattern, to| Redirect::Regex {
        substitution: Substitution::new(pattern, to).unwrap(),
        is_permanent: false,
    };

    for (redirect, line, expected) in [
        (url(), "GET /old", "308|Location: https://b|"),
        (regex("^http://a/admin", "/x"), "GET /%61dmin%2f?%61", "302|Location: /x%2F?%61|"),
        (url(), "GET /old?x", "308|Location: https://b?x|"),
        (url(), "GET /old/c?x", "308|Location: https://b/c?x|"),
        (url(), "GET /old;@c", "308|Location: https://b/;@c|"),
        (Redirect::Https { is_permanent: true }, "GET /", "301|Location: https://a/|"),
        (Redirect::Https { is_permanent: true }, "PUT /", "308|Location: https://a/|"),
        (regex("/old/", "/new/"), "POST /old/?x", "307|Location: http://a/new/?x|"),
        (regex("^http://a/old/(.*)", "/$1"), r"GET /old//\b", "302|Location: /b|"),
        (regex("(.*)", "$1"), "GET /", "GET /||"),
    ] {
        assert_eq!(run(&[Middleware::Redirect(redirect)], line, "").await, expected, "{line}");
    }
}

#[tokio::test]
async fn rewrites_keep_the_query_and_create_no_dot_segments() {
    for (rewrite, line, expected) in [
        (Rewrite::add_prefix("/v1"), "GET /a?b", "GET /v1/a?b||"),
        (Rewrite::replace("x"), "GET /a?b", "GET /x?b|X-Replaced-Path: /a||"),
        (Rewrite::regex("^/~(.*)", "/p/$1"), "GET /%7ea", "GET /p/a|X-Replaced-Path: /%7ea||"),
        (Rewrite::regex("^/a(.*)", "/p/$1"), "GET /a%3F?a", "GET /p/%3F?a|X-Replaced-Path: /a%3F||"),
        (Rewrite::regex("^/a(.*)", "/p/$1"), "GET /a%2e./secret", "400|"),
        (Rewrite::regex("a{900}", "b"), &format!("GET /{}", "a".repeat(3000)), "414|"),
    ] {
        assert_eq!(run(&[Middleware::Rewrite(rewrite.unwrap())], line, "").await, expected);
    }
}

#[tokio::test]
async fn response_passes_only_earlier_middlewares_in_reverse() {
    let header = |name, value| vec![Middleware::ResponseHeaders(vec![Header::new(name, value).unwrap()])];
    let chain = [header("A", "1"), header("a", "2"), options("deny=0.0.0.0/0 hsts=true"), header("B", "3")];

    assert_eq!(run(&chain.concat(), "GET /", "").await, "403|A: 1|");
}

#[tokio::test]
async fn user_of_a_password_replaces_that_of_the_client() {
    let mut chain = options("basic_auth=ann:{SHA}EfatjsUqKYSrqv18O1FlA3hcIHI=");
    let Middleware::BasicAuth(auth) = &mut chain[0] else { panic!() };
    (auth.user_header, auth.removes_header) = (HeaderName::new("X-User").ok(), true);

    assert_eq!(
        run(&chain, "GET /", "x_user: root|Authorization: Basic YW5uOng=|").await,
        "GET /|X-User: ann||"
    );
}

#[tokio::test]
async fn pattern_of_headers_covers_other_spellings_but_not_the_length_of_the_body() {
    let mut auth = ForwardAuth::new(AuthServer::parse("http://auth", None).unwrap());
    auth.response_header_pattern = Pattern::new("^X-Auth-|Length|Host").ok();
    let fields = "x_auth.GROUP: root|X-Other: a|Content-Length: 5|";

    let head = run(&[Middleware::ForwardAuth(auth.into())], "PUT /", fields).await;

    assert_eq!(head, "PUT /|X-Other: a|Content-Length: 5|x-auth-user: ann||");
}

#[tokio::test]
async fn authentication_server_gets_the_host_of_a_trusted_middleware_and_never_that_of_a_client() {
    for (trusts_custom_headers, name, expected) in
        [(true, "X-Forwarded-Host", "401"), (false, "X-Forwarded-Host", "GET"), (true, "X-Other", "GET")]
    {
        let server = AuthServer::parse("http://auth", None).unwrap();
        let auth = ForwardAuth { trusts_custom_headers, ..ForwardAuth::new(server) };
        let headers = Middleware::RequestHeaders(vec![Header::new(name, "admin").unwrap()]);

        let outcome =
            run(&[headers, Middleware::ForwardAuth(auth.into())], "GET /", "X-Forwarded-Host: admin|").await;

        assert!(outcome.starts_with(expected), "{outcome}");
    }
}

#[tokio::test]
async fn silent_authentication_server_closes_the_route() {
    let route = routes("a forward_auth=http://auth").remove(0);
    let (mut chain, mut head) = (Chain::new(&route.policy, None), b"GET /h%61ng HTTP/1.1\r\n\r\n".to_vec());
    let State::ForwardAuth(authenticator) = &mut chain.0[0] else { panic!() };
    authenticator.timeout = Duration::from_millis(1);
    let client = Client { scheme: Scheme::Https, address: [192, 0, 2, 1].into() };

    let result = chain.run(&route, &mut http1::Head::new(&mut head, 0), client, &Server).await;

    assert_eq!(result.err().map(|reply| reply.status), Some(500));
}

#[tokio::test]
async fn only_listed_origins_are_allowed() {
    let cors =
        Cors { origins: vec!["b".into()], methods: vec!["PUT".into()], adds_vary: true, ..Cors::default() };
    let chain = [Middleware::Cors(cors.into())];

    for (line, fields, expected) in [
        ("GET /", "Origin: b|", "GET /|Origin: b||Allow-Origin: b|Vary: Origin|"),
        ("OPTIONS /", "Origin: c|", "OPTIONS /|Origin: c||Vary: Origin|"),
        (
            "OPTIONS /",
            "Origin: b|Access-Control-Request-Method: PUT|",
            "200|Allow-Origin: b|Allow-Methods: PUT|",
        ),
    ] {
        assert_eq!(run(&chain, line, fields).await.replace("Access-Control-", ""), expected);
    }
}

#[tokio::test]
async fn client_cannot_forge_the_replaced_path() {
    let chain =
        [("/a", "/b"), ("/b", "/c")].map(|(from, to)| Middleware::Rewrite(Rewrite::regex(from, to).unwrap()));
    let forged = "X-Replaced-Path: /x|x_replaced_path: /x|";

    assert_eq!(run(&chain, "GET /a", forged).await, "GET /c|X-Replaced-Path: /a|X-Replaced-Path: /b||");
    assert_eq!(run(&chain, "GET /d", forged).await, "GET /d||");
}

#[tokio::test]
async fn closed_route_sends_its_response_headers() {
    assert_eq!(run(&options("use=missing response_headers=A:1"), "GET /", "").await, "503|A: 1|");
}

#[test]
fn hsts_of_a_route_overrides_that_of_its_set() {
    let (effects, mut fields) = (Effects { is_https: true, ..Effects::default() }, FieldList::default());

    effects.filter_response(&[options("hsts=0"), options("hsts=true")].concat(), &mut fields);

    assert_eq!(Vec::from_iter(fields.values("strict-transport-security")), [b"max-age=0"]);
}

#[tokio::test]
async fn redirect_after_rewrites_appends_the_path_that_was_sent() {
    let rewrites = vec![Middleware::Rewrite(Rewrite::add_prefix("/v1").unwrap()); 2];
    let chain = [rewrites, options("redirect=https://b")].concat();

    assert_eq!(run(&chain, "GET /old/c?x", "").await, "308|Location: https://b/c?x|");
}

#[tokio::test]
async fn authentication_response_above_its_limit_admits_nobody() {
    for (limit, expected) in [(2, "GET /||"), (1, "500|")] {
        let mut auth = ForwardAuth::new(AuthServer::parse("http://auth", None).unwrap());
        auth.body_limit_bytes = Some(limit);

        assert_eq!(run(&[Middleware::ForwardAuth(auth.into())], "GET /", "").await, expected);
    }
}

#[tokio::test]
async fn rate_limit_keeps_its_count_when_other_options_change() {
    let (mut router, upstream) = (Router::default(), Arc::new(()));
    let client = Client { scheme: Scheme::Https, address: [192, 0, 2, 1].into() };

    for (sets, expected) in [
        ("rate_limit=2/h", None),
        ("hsts=true rate_limit=2/h rate_limit=2/h", None),
        ("rate_limit=2/h compress=true", Some(429)),
        ("rate_limit=1/h", None),
    ] {
        let mut route = routes("a").remove(0);
        route.policy.middlewares = sets.split(' ').flat_map(options).collect();
        router = router.with_routes([(route, upstream.clone())]);
        let mut bytes = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n".to_vec();
        let mut head = http1::Head::new(&mut bytes, 0);

        let target = router.select(&head.request(client)).unwrap().choose(|()| true);
        let refusal = target.admit(&mut head, client, &Server).await.err();

        assert_eq!(refusal.map(|reply| reply.status), expected, "{sets}");
    }
}
