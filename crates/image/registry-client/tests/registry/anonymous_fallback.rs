//! Anonymous reads after refused credentials.

use std::sync::atomic::{AtomicUsize, Ordering};

use hyper::body::Incoming;
use hyper::{Method, Request};
use registry_client::{Access, Auth, Error, Repository, login};

use crate::fake::{FakeRegistry, respond};

const SCHEMES: [&str; 2] = ["Basic", "Bearer"];

fn user() -> Auth {
    Auth { username: "user".into(), password: "expired".into(), ..Auth::default() }
}

/// Starts a registry that answers all credentials with the status `refusal`. Anonymous requests for a repository get
/// the statuses of `anonymous` in turn, and then 200.
async fn start(scheme: &'static str, refusal: u16, anonymous: &[u16]) -> FakeRegistry {
    let (anonymous, count) = (anonymous.to_vec(), AtomicUsize::new(0));
    FakeRegistry::start(move |request: Request<Incoming>| {
        let host = request.headers()["host"].to_str().unwrap();
        let challenge = format!(r#"{scheme} realm="http://{host}/token""#);
        let authorization = request.headers().get("authorization");
        let has_credentials =
            authorization.is_some_and(|value| value != "Bearer public") || request.method() == Method::POST;
        let (status, body) = match request.uri().path() {
            _ if has_credentials => (refusal, r#"{"details":"expired"}"#),
            "/token" => (200, r#"{"token":"public"}"#),
            path if authorization.is_none() && (path == "/v2/" || scheme == "Bearer") => (401, ""),
            _ => (anonymous.get(count.fetch_add(1, Ordering::Relaxed)).copied().unwrap_or(200), "{}"),
        };
        std::future::ready(respond(status, &[("www-authenticate", challenge.as_str())], body))
    })
    .await
}

async fn connect(fake: &FakeRegistry, access: Access, auth: &Auth) -> Repository {
    Repository::connect(&fake.name("web:1"), access, Some(auth), &FakeRegistry::config()).await.unwrap()
}

fn refusal_of(fake: &FakeRegistry) -> String {
    format!("unauthorized: {} rejected the credentials: expired", fake.address)
}

#[tokio::test]
async fn public_repository_is_read_after_a_single_refusal() {
    for (scheme, refusal, auth, trace) in [
        ("Basic", 401, user(), "Basic"),
        ("Basic", 403, user(), "Basic"),
        ("Bearer", 401, user(), "Basic"),
        ("Bearer", 403, user(), "account=user"),
        ("Bearer", 400, Auth { identity_token: "old".into(), ..Auth::default() }, "POST"),
        ("Bearer", 401, Auth { registry_token: "old".into(), ..Auth::default() }, "Bearer old"),
    ] {
        let fake = start(scheme, refusal, &[]).await;
        let repository = connect(&fake, Access::Pull, &auth).await;

        repository.get_manifest(None).await.unwrap();
        repository.list_tags().await.unwrap();

        let requests = fake.requests().join("\n");
        assert_eq!(requests.matches(trace).count(), 1, "{scheme} {refusal}: {requests}");
    }
}

#[tokio::test]
async fn failed_anonymous_attempt_reports_the_refusal() {
    for scheme in SCHEMES {
        for status in [401, 403, 404, 429, 500] {
            let fake = start(scheme, 401, &[status; 2]).await;

            let error = connect(&fake, Access::Pull, &user()).await.get_manifest(None).await.unwrap_err();

            assert_eq!(error.to_string(), refusal_of(&fake), "{scheme} {status}");
        }
    }
}

#[tokio::test]
async fn anonymous_pull_is_retried_and_reports_the_refusal_for_private_content() {
    let fake = start("Bearer", 401, &[200, 503, 200, 403]).await;
    let repository = connect(&fake, Access::Pull, &user()).await;
    repository.get_manifest(None).await.unwrap();

    let retried = repository.get_manifest(None).await;
    let private = repository.get_manifest(None).await;

    retried.unwrap();
    assert_eq!(private.unwrap_err().to_string(), refusal_of(&fake));
}

#[tokio::test]
async fn other_errors_are_not_followed_by_an_anonymous_attempt() {
    let fake = start("Basic", 404, &[]).await;

    let error = connect(&fake, Access::Pull, &user()).await.get_manifest(None).await.unwrap_err();

    assert!(matches!(error, Error::ManifestUnknown { .. }), "{error:?}");
}

#[tokio::test]
async fn login_and_push_make_no_anonymous_attempt() {
    for scheme in SCHEMES {
        let fake = start(scheme, 401, &[]).await;
        let repository = connect(&fake, Access::Push, &user()).await;

        let errors = [
            login(&fake.address.to_string(), &user(), &FakeRegistry::config()).await.unwrap_err(),
            repository.get_manifest(None).await.unwrap_err(),
            repository.put_manifest("application/json", b"{}").await.unwrap_err(),
        ];

        assert!(errors.iter().all(|error| error.to_string() == refusal_of(&fake)), "{errors:?}");
    }
}
