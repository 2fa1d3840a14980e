//! Registries that are overloaded, or that limit the rate of requests.

use std::sync::atomic::{AtomicUsize, Ordering};

use registry_client::{Access, Auth, Config, Error, Repository, login};

use crate::fake::{FakeRegistry, respond};

/// Starts a registry that answers the first requests for a path with an error.
async fn start_failing(
    path: &'static str,
    times: usize,
    status: u16,
    headers: &'static [(&str, &str)],
) -> FakeRegistry {
    let count = AtomicUsize::new(0);
    FakeRegistry::start(move |request| {
        let fails = request.uri().path().ends_with(path) && count.fetch_add(1, Ordering::Relaxed) < times;
        std::future::ready(if fails { respond(status, headers, "") } else { respond(200, &[], "{}") })
    })
    .await
}

async fn get_manifest(fake: &FakeRegistry, config: &Config) -> Result<(), Error> {
    let repository = Repository::connect(&fake.name("web:1"), Access::Pull, None, config).await?;
    repository.get_manifest(None).await.map(drop)
}

#[tokio::test]
async fn transient_errors_are_retried_for_every_request() {
    let cases =
        ["/v2/", "/manifests/1"].into_iter().flat_map(|path| [503, 429, 408].map(|status| (path, status)));

    let pulls = cases.map(|(path, status)| async move {
        let fake = start_failing(path, 1, status, &[("retry-after", "0")]).await;
        get_manifest(&fake, &FakeRegistry::config()).await.unwrap();
        assert_eq!(fake.requests().len(), 3, "{path} {status}");
    });

    futures_util::future::join_all(pulls).await;
}

#[tokio::test]
async fn login_is_retried() {
    let fake = start_failing("/v2/", 1, 502, &[]).await;

    let result = login(&fake.address.to_string(), &Auth::default(), &FakeRegistry::config()).await;

    assert_eq!(result.unwrap().status, "Login Succeeded");
}

#[tokio::test]
async fn long_retry_after_is_reported_instead_of_awaited() {
    let fake = start_failing("/manifests/1", 1, 429, &[("retry-after", "21600")]).await;

    let error = get_manifest(&fake, &FakeRegistry::config()).await.unwrap_err();

    assert!(error.to_string().contains("Too Many Requests; wait 21600 s"), "{error}");
}

#[tokio::test]
async fn later_pulls_of_a_daemon_ask_for_no_manifest_during_a_pause() {
    let fake = start_failing("/manifests/1", usize::MAX, 429, &[("retry-after", "600")]).await;
    let config = FakeRegistry::config();

    for _ in 0..3 {
        let error = get_manifest(&fake, &config.clone()).await.unwrap_err();
        assert!(matches!(error, Error::TooManyRequests { .. }), "{error:?}");
    }

    // Each connection begins with a request for `/v2/`, which registries do not count.
    assert_eq!(fake.requests().len(), 4);
}

#[tokio::test]
async fn attempts_are_limited() {
    let fake = start_failing("/v2/", usize::MAX, 503, &[]).await;
    let config = Config { download_attempts_max: 2, ..FakeRegistry::config() };

    let error = get_manifest(&fake, &config).await.unwrap_err();

    assert!(matches!(error, Error::UnexpectedResponse { status: 503, .. }), "{error:?}");
    assert_eq!(fake.requests().len(), 2);
}

#[tokio::test]
async fn missing_api_root_is_reported_only_if_the_manifest_is_missing_too() {
    let registry = start_failing("/v2/", usize::MAX, 404, &[]).await;
    let web_server = start_failing("", usize::MAX, 404, &[]).await;

    get_manifest(&registry, &FakeRegistry::config()).await.unwrap();
    let error = get_manifest(&web_server, &FakeRegistry::config()).await.unwrap_err();

    assert!(error.to_string().contains("it has no registry API at /v2/"), "{error}");
}
