//! Authentication with passwords and tokens, and verification of certificates.

use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request};
use registry_client::{Access, Auth, Config, Error, Repository, login};

use crate::fake::{FakeRegistry, TestResponse, respond};

const DOCUMENT: &str = r#"{"schemaVersion":2,"manifests":[]}"#;

fn user(password: &str) -> Auth {
    Auth { username: "user".into(), password: password.into(), ..Auth::default() }
}

/// A registry that is its own token server. The password is `secret`, the refresh token `stamp`. The access token is
/// valid for all requests.
async fn with_tokens(request: Request<Incoming>) -> TestResponse {
    let host = request.headers()["host"].to_str().unwrap().to_owned();
    let authorization =
        request.headers().get("authorization").map(|value| value.to_str().unwrap().to_owned());
    let (path, query) = (request.uri().path().to_owned(), request.uri().query().unwrap_or("").to_owned());
    if path == "/token" {
        let form =
            String::from_utf8(request.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap();
        // user:secret
        let is_known = authorization.as_deref() == Some("Basic dXNlcjpzZWNyZXQ=")
            || form.contains("refresh_token=stamp");
        if !is_known {
            return respond(401, &[], r#"{"details":"incorrect username or password"}"#);
        }
        let refresh = if query.contains("offline_token=true") { r#","refresh_token":"stamp""# } else { "" };
        return respond(200, &[], format!(r#"{{"token":"good","expires_in":300{refresh}}}"#));
    }
    if authorization.as_deref() == Some("Bearer good") {
        return respond(200, &[], DOCUMENT);
    }
    let challenge = format!(r#"Bearer realm="http://{host}/token",service="fake""#);
    respond(401, &[("www-authenticate", challenge.as_str())], "")
}

async fn document(fake: &FakeRegistry, auth: Option<&Auth>) -> Result<usize, Error> {
    let name = fake.name("team/web:1");
    let repository = Repository::connect(&name, Access::Pull, auth, &FakeRegistry::config()).await?;
    for _ in 0..3 {
        repository.get_manifest(None).await?;
    }
    Ok(fake.requests().iter().filter(|request| request.contains(" /token")).count())
}

#[tokio::test]
async fn password_is_exchanged_for_a_token_once() {
    let fake = FakeRegistry::start(with_tokens).await;

    let token_requests = document(&fake, Some(&user("secret"))).await.unwrap();

    assert_eq!(token_requests, 1, "{:?}", fake.requests());
    let request = fake.requests().into_iter().find(|request| request.contains(" /token")).unwrap();
    assert!(request.contains("scope=repository%3Ateam%2Fweb%3Apull"), "{request}");
    assert!(request.contains("service=fake") && request.contains("account=user"), "{request}");
}

#[tokio::test]
async fn identity_token_is_exchanged_by_form() {
    let fake = FakeRegistry::start(with_tokens).await;
    let auth = Auth { identity_token: "stamp".into(), ..Auth::default() };

    assert_eq!(document(&fake, Some(&auth)).await.unwrap(), 1);

    assert!(
        fake.requests().iter().any(|request| request.starts_with("POST /token -")),
        "{:?}",
        fake.requests()
    );
    let wrong = Auth { identity_token: "forged".into(), ..Auth::default() };
    let refused = document(&fake, Some(&wrong)).await.unwrap_err();
    assert!(matches!(refused, Error::Unauthorized { .. }), "{refused:?}");
}

#[tokio::test]
async fn supplied_token_is_sent_unchanged() {
    let fake = FakeRegistry::start(with_tokens).await;
    let auth = Auth { registry_token: "good".into(), ..Auth::default() };

    assert_eq!(document(&fake, Some(&auth)).await.unwrap(), 0);
}

#[tokio::test]
async fn authentication_errors_match_docker() {
    let fake = FakeRegistry::start(with_tokens).await;

    let nobody = document(&fake, None).await.unwrap_err();
    let wrong = document(&fake, Some(&user("guess"))).await.unwrap_err();

    let expected = format!(
        "pull access denied for {}/team/web, repository does not exist or may require 'docker login': unauthorized: incorrect username or password",
        fake.address
    );
    assert_eq!(nobody.to_string(), expected);
    assert!(
        matches!(&wrong, Error::Unauthorized { reason, .. } if reason == "incorrect username or password"),
        "{wrong:?}"
    );
}

#[tokio::test]
async fn login_returns_the_identity_token() {
    let fake = FakeRegistry::start(with_tokens).await;
    let server = format!("http://{}", fake.address);

    let right = login(&server, &user("secret"), &FakeRegistry::config()).await.unwrap();
    let wrong = login(&server, &user("guess"), &FakeRegistry::config()).await.unwrap_err();

    assert_eq!((right.status.as_str(), right.identity_token.as_deref()), ("Login Succeeded", Some("stamp")));
    assert!(matches!(wrong, Error::Unauthorized { .. }), "{wrong:?}");
    assert!(!format!("{right:?}").contains("stamp"), "a secret is not printed");
}

/// A registry with HTTP basic authentication.
async fn with_passwords(request: Request<Incoming>) -> TestResponse {
    match request.headers().get("authorization") {
        Some(value) if value == "Basic dXNlcjpzZWNyZXQ=" => respond(200, &[], DOCUMENT),
        _ => respond(401, &[("www-authenticate", r#"Basic realm="fake""#)], ""),
    }
}

#[tokio::test]
async fn password_only_login_returns_no_token() {
    let fake = FakeRegistry::start(with_passwords).await;
    let server = fake.address.to_string();

    let right = login(&server, &user("secret"), &FakeRegistry::config()).await.unwrap();
    let wrong = login(&server, &user("guess"), &FakeRegistry::config()).await.unwrap_err();

    assert_eq!(right.identity_token, None);
    let expected = format!("unauthorized: {server} rejected the credentials: authentication required");
    assert_eq!(wrong.to_string(), expected);
}

#[tokio::test]
async fn certificates_in_a_directory_are_trusted_for_its_registry_only() {
    let directory = tempfile::tempdir().unwrap();
    let authority = directory.path().join("made.pem");
    let fake = FakeRegistry::start_secure(&authority, with_passwords).await;
    let config =
        Config { certificate_directories: vec![directory.path().to_owned()], ..FakeRegistry::config() };
    let certificate_dir = directory.path().join(fake.address.to_string());
    std::fs::create_dir(&certificate_dir).unwrap();
    let server = fake.address.to_string();

    let before = login(&server, &user("secret"), &config).await.unwrap_err();
    std::fs::copy(&authority, certificate_dir.join("ca.crt")).unwrap();
    let after = login(&server, &user("secret"), &config).await;
    std::fs::write(
        certificate_dir.join("broken.crt"),
        "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n",
    )
    .unwrap();
    let broken = login(&server, &user("secret"), &config).await.unwrap_err();

    assert!(matches!(before, Error::UntrustedCertificate { .. }), "{before:?}");
    after.unwrap();
    assert!(broken.to_string().contains("broken.crt"), "{broken:?}");
}

#[tokio::test]
async fn password_is_not_sent_in_cleartext() {
    let directory = tempfile::tempdir().unwrap();
    let authority = directory.path().join("ca.pem");
    let handler = |request: Request<Incoming>| async move {
        let host = request.headers()["host"].to_str().unwrap();
        let challenge = format!(r#"Bearer realm="http://{host}/token",service="fake""#);
        respond(401, &[("www-authenticate", challenge.as_str())], "")
    };
    let fake = FakeRegistry::start_secure(&authority, handler).await;
    let config = Config { extra_roots: vec![authority], ..FakeRegistry::config() };

    let error = login(&fake.address.to_string(), &user("secret"), &config).await.unwrap_err();

    assert!(matches!(error, Error::UnencryptedUrl { .. }), "{error:?}");
}

#[tokio::test]
async fn upload_does_not_continue_where_anyone_can_read_the_password() {
    let directory = tempfile::tempdir().unwrap();
    let authority = directory.path().join("ca.pem");
    // As behind a proxy that ends TLS, and does not tell the registry so.
    let handler = |request: Request<Incoming>| async move {
        let location =
            format!("http://{}/v2/web/blobs/uploads/1", request.headers()["host"].to_str().unwrap());
        if request.method() == Method::POST {
            return respond(202, &[("location", location.as_str())], "");
        }
        with_passwords(request).await
    };
    let fake = FakeRegistry::start_secure(&authority, handler).await;
    let config = Config { extra_roots: vec![authority], ..FakeRegistry::config() };
    let (name, auth) = (fake.name("web:1"), user("secret"));
    let repository = Repository::connect(&name, Access::Push, Some(&auth), &config).await.unwrap();

    let error = repository.upload_blob(&Bytes::from_static(b"layer")).await.unwrap_err();

    assert!(matches!(error, Error::UnencryptedUrl { .. }), "{error:?}");
    assert!(!fake.requests().iter().any(|request| request.starts_with("PATCH")), "{:?}", fake.requests());
}

#[tokio::test]
async fn upload_to_another_server_gets_no_credentials() {
    let storage = FakeRegistry::start(|_| async { respond(202, &[("location", "/upload")], "") }).await;
    let location = format!("http://{}/upload", storage.address);
    let fake = FakeRegistry::start(move |request: Request<Incoming>| {
        let started =
            (request.method() == Method::POST).then(|| respond(202, &[("location", &location)], ""));
        async move { if let Some(response) = started { response } else { with_tokens(request).await } }
    })
    .await;
    let (name, auth) = (fake.name("web:1"), user("secret"));
    let repository = Repository::connect(&name, Access::Push, Some(&auth), &FakeRegistry::config()).await;

    repository.unwrap().upload_blob(&Bytes::from_static(b"layer")).await.unwrap();

    let requests = storage.requests();
    assert!(requests.len() == 2 && requests.iter().all(|request| request.ends_with(" -")), "{requests:?}");
}

#[tokio::test]
async fn challenge_of_a_redirect_target_gets_no_password() {
    let storage = FakeRegistry::start(with_tokens).await;
    let location = format!("http://{}/blob", storage.address);
    let fake = FakeRegistry::start(move |request: Request<Incoming>| {
        let status = if request.uri().path() == "/v2/" { 200 } else { 307 };
        std::future::ready(respond(status, &[("location", &location)], ""))
    })
    .await;

    document(&fake, Some(&user("secret"))).await.unwrap_err();

    assert_eq!(
        storage.requests(),
        ["GET /blob -", "GET /token?scope=repository%3Ateam%2Fweb%3Apull&service=fake -"]
    );
}

#[tokio::test]
async fn redirect_target_gets_an_anonymous_token_of_its_own() {
    let target = FakeRegistry::start(|request: Request<Incoming>| async move {
        match request.uri().path() {
            "/token" => respond(200, &[], r#"{"token":"good"}"#),
            _ => with_tokens(request).await,
        }
    })
    .await;
    let address = target.address;
    let fake = FakeRegistry::start(move |request: Request<Incoming>| {
        std::future::ready(respond(307, &[("location", &format!("http://{address}{}", request.uri()))], ""))
    })
    .await;

    document(&fake, Some(&user("secret"))).await.unwrap();

    let (direct, redirected) = (fake.requests().concat(), target.requests().concat());
    assert_eq!(redirected.matches(" /token").count(), 1, "{redirected}");
    assert!(!redirected.contains("Basic") && !direct.contains("Bearer"), "{direct} {redirected}");
}

#[tokio::test]
async fn token_has_the_scope_of_the_challenge() {
    let fake = FakeRegistry::start(|request: Request<Incoming>| async move {
        let host = request.headers()["host"].to_str().unwrap();
        let challenge =
            format!(r#"Bearer realm="http://{host}/token",scope="repository:cache/team/web:pull""#);
        match (request.uri().query(), request.headers().get("authorization")) {
            (Some(query), _) if query.contains("cache%2Fteam") => respond(200, &[], r#"{"token":"wide"}"#),
            (Some(_), _) => respond(200, &[], r#"{"token":"narrow"}"#),
            (None, Some(token)) if token == "Bearer wide" => respond(200, &[], DOCUMENT),
            (None, _) => respond(401, &[("www-authenticate", &challenge)], ""),
        }
    })
    .await;

    assert_eq!(document(&fake, None).await.unwrap(), 2, "the second token serves all further requests");
}
