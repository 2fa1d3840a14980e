//! The providers with an HTTP API, against a server that answers as their documentation says. End-to-end tests use
//! RFC 2136 with Knot.

#![allow(clippy::unwrap_used)]

use std::sync::{Arc, Mutex};

use dns_provider::{Action, Address, Addresses, Config, Provider, Record};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

const RECORD: Record<'_> = Record { name: "_acme-challenge.a.shop.test", value: "new" };
/// The requests other than GET, each with its body.
type Changes = Arc<Mutex<Vec<(String, Value)>>>;

async fn start(settings: &str) -> (Provider, Changes) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let text = format!("{settings} url=http://{}/api/", listener.local_addr().unwrap());
    let changes = Changes::default();
    let shared = changes.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let changes = shared.clone();
            let service = service_fn(move |request| respond(request, changes.clone()));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    let config = Config::parse(&text.replace(' ', "\n")).unwrap();
    (Provider::new(config, &Default::default(), Default::default()).unwrap(), changes)
}

async fn respond(request: http::Request<Incoming>, changes: Changes) -> http::Result<http::Response<String>> {
    let authorization = request.headers()["authorization"].to_str().unwrap();
    if !["Bearer right", "Basic YTpi"].contains(&authorization) {
        let errors = json!({"success": false, "errors": [{"message": format!("invalid {authorization}")}]});
        return http::Response::builder().status(403).body(errors.to_string());
    }
    let line = format!("{} {}", request.method(), request.uri());
    let result = match line.as_str() {
        "GET /api/zones?name=a.shop.test" => json!([]),
        "GET /api/zones?name=shop.test" => json!([{"id": "z"}]),
        "GET /api/zones/z/dns_records?type=TXT&name.exact=_acme-challenge.a.shop.test" => {
            json!([{"id": "1", "content": "other"}, {"id": "2", "content": "\"old\""}])
        }
        "GET /api/zones/z/dns_records?name.exact=a.shop.test&per_page=1000" => json!([
            {"id": "4", "type": "A", "content": "192.0.2.1", "ttl": 1, "proxied": false},
            {"id": "5", "type": "AAAA", "content": "2001:db8::1", "ttl": 3600, "proxied": false},
            {"id": "6", "type": "TXT", "content": "192.0.2.2", "ttl": 60},
        ]),
        "GET /api/zones/z/dns_records?name.exact=*.shop.test&per_page=1000" => {
            json!([{"id": "7", "type": "A", "content": "192.0.2.1", "ttl": 1, "proxied": true}])
        }
        "GET /api/zones/z/dns_records?name.exact=shop.test&per_page=1000" => {
            json!([{"id": "8", "type": "CNAME", "content": "other.test", "ttl": 1}])
        }
        "GET /api/addresses?fqdn=a.shop.test." => {
            return Ok(http::Response::new(json!([{"value": "192.0.2.1", "ttl": 300}]).to_string()));
        }
        _ => {
            let body = request.collect().await.unwrap().to_bytes();
            changes.lock().unwrap().push((line, serde_json::from_slice(&body).unwrap_or_default()));
            json!({"id": "3"})
        }
    };
    Ok(http::Response::new(json!({"success": true, "result": result}).to_string()))
}

#[tokio::test]
async fn cloudflare_changes_only_the_value_and_only_once() {
    let (provider, changes) = start("provider=cloudflare token=right").await;

    for action in [Action::Add, Action::Remove] {
        for value in ["new", "old"] {
            provider.apply(action, Record { value, ..RECORD }).await.unwrap();
        }
    }

    let created = json!({"type": "TXT", "name": RECORD.name, "content": "\"new\"", "ttl": 60});
    let expected =
        [("POST /api/zones/z/dns_records", created), ("DELETE /api/zones/z/dns_records/2", Value::Null)];
    assert_eq!(*changes.lock().unwrap(), expected.map(|(line, body)| (line.to_owned(), body)));
}

#[tokio::test]
async fn hook_gets_the_delegated_name_and_the_value() {
    let (provider, changes) = start("provider=http username=a password=b record_name=acme.test").await;

    for action in [Action::Add, Action::Remove] {
        provider
            .apply(action, Record { name: &provider.record_name("*.shop.test"), ..RECORD })
            .await
            .unwrap();
    }

    let request = |path| (format!("POST /api/{path}"), json!({"fqdn": "acme.test.", "value": "new"}));
    assert_eq!(*changes.lock().unwrap(), ["present", "cleanup"].map(request));
}

#[tokio::test]
async fn refusal_is_reported_without_the_credentials() {
    for settings in ["provider=cloudflare token=wrong", "provider=http username=a password=wrong"] {
        let error = start(settings).await.0.apply(Action::Add, RECORD).await.unwrap_err().to_string();

        assert!(error.contains("403") && !error.contains("wrong") && !error.contains("Basic"), "{error}");
    }
}

fn address(text: &str) -> Address {
    Address { ip: text.parse().unwrap(), ttl_seconds: 60 }
}

fn addresses(records: &[(&str, u32)]) -> Addresses {
    records.iter().map(|(text, ttl)| (address(text).ip, *ttl)).collect()
}

#[tokio::test]
async fn cloudflare_lists_addresses_with_their_effective_ttl_and_names_a_cname() {
    let (provider, _) = start("provider=cloudflare token=right").await;

    let plain = provider.addresses("a.shop.test").await.unwrap();
    let proxied = provider.addresses("*.shop.test").await.unwrap();
    let alias = provider.addresses("shop.test").await.unwrap_err();

    assert_eq!(plain, addresses(&[("192.0.2.1", 300), ("2001:db8::1", 3600)]));
    assert_eq!(proxied, addresses(&[("192.0.2.1", 60)]));
    assert_eq!(alias.to_string(), "it is a CNAME for other.test");
}

#[tokio::test]
async fn cloudflare_keeps_the_proxy_flag_of_a_name() {
    let (provider, changes) = start("provider=cloudflare token=right").await;

    for (action, name, ip) in [
        (Action::Add, "*.shop.test", "2001:db8::2"),
        (Action::Add, "a.shop.test", "192.0.2.2"),
        (Action::Add, "a.shop.test", "192.0.2.1"),
        (Action::Remove, "a.shop.test", "192.0.2.2"),
        (Action::Remove, "a.shop.test", "2001:db8::1"),
    ] {
        provider.apply_address(action, name, address(ip)).await.unwrap();
    }

    let proxied =
        json!({"type": "AAAA", "name": "*.shop.test", "content": "2001:db8::2", "ttl": 1, "proxied": true});
    let plain =
        json!({"type": "A", "name": "a.shop.test", "content": "192.0.2.2", "ttl": 60, "proxied": false});
    let expected = [
        ("POST /api/zones/z/dns_records", proxied),
        ("POST /api/zones/z/dns_records", plain),
        ("PATCH /api/zones/z/dns_records/4", json!({"ttl": 60})),
        ("DELETE /api/zones/z/dns_records/5", Value::Null),
    ];
    assert_eq!(*changes.lock().unwrap(), expected.map(|(line, body)| (line.to_owned(), body)));
}

#[tokio::test]
async fn hook_has_paths_of_its_own_for_addresses() {
    let (provider, changes) = start("provider=http username=a password=b record_name=acme.test").await;

    let listed = provider.addresses("a.shop.test").await.unwrap();
    for action in [Action::Add, Action::Remove] {
        provider.apply_address(action, "a.shop.test", address("192.0.2.2")).await.unwrap();
    }

    let body = json!({"fqdn": "a.shop.test.", "type": "A", "value": "192.0.2.2", "ttl": 60});
    let request = |path| (format!("POST /api/addresses/{path}"), body.clone());
    assert_eq!(listed, addresses(&[("192.0.2.1", 300)]));
    assert_eq!(*changes.lock().unwrap(), ["add", "remove"].map(request));
}

#[tokio::test]
async fn success_of_a_hook_without_a_list_is_not_taken_for_no_records() {
    let (provider, _) = start("provider=http username=a password=b").await;

    let error = provider.addresses("unknown.test").await.unwrap_err().to_string();

    assert!(error.contains("does not list address records"), "{error}");
}
