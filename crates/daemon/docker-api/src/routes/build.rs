//! Routes that create images: `docker build`, `docker commit` and `docker builder prune`.

use std::collections::BTreeMap;
use std::str::FromStr;

use axum::body::Body;
use builder::{Auth, BuildRequest, NoCache, Protocol, Reference};
use buildkit_server::HttpBuild;
use engine::CommitOptions;
use engine_json::container::{BuildCachePruned, Committed, Resources};
use engine_json::{BuildTarget, RegistryAuth, Ulimit};
use http::{HeaderMap, StatusCode};
use serde::de::DeserializeOwned;

use super::route_table::Routes;
use crate::ApiError;
use crate::backend::ForwardedBuild;
use crate::build_target::BuildClient;
use crate::permission::Permission;
use crate::request::{App, OptionalJson, Query, RouteResult, body_stream};
use crate::respond;

/// The header with the credentials of all registries.
const REGISTRY_CONFIG: &str = "x-registry-config";
const DOCKER_HUB: &str = "https://index.docker.io/v1/";

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Build, "/build", build)
        .post(Permission::Administer, "/build/prune", prune)
        .post(Permission::Administer, "/commit", commit)
        .get(Permission::Validate, "/drover/builder", target)
}

async fn target(app: App, client: BuildClient, headers: HeaderMap) -> RouteResult {
    let node = client.node(&*app.backend, &headers)?;
    let (node_id, node_name) = node.map(|(id, name)| (id.to_string(), name)).unwrap_or_default();
    Ok(respond::ok(&BuildTarget { node_id, node_name, restricted: client.restriction().is_some() }))
}

async fn build(app: App, client: BuildClient, query: Query, headers: HeaderMap, body: Body) -> RouteResult {
    refuse_unsupported(&query)?;
    let build = HttpBuild {
        owner: client.owner(),
        request: BuildRequest {
            restriction: client.restriction(),
            is_forwarded: client.owner().is_forwarded(),
            ..build_request(&query, &headers)?
        },
        build_id: query.text("buildid").to_owned(),
        session_id: query.text("session").to_owned(),
        outputs: json_parameter::<Option<_>>(&query, "outputs")?.unwrap_or_default(),
        frontend_options: json_parameter::<Option<_>>(&query, "frontendattrs")?.unwrap_or_default(),
        has_definition: query.flag("definition"),
        entitlements: query.all("allow").to_vec(),
    };
    // The manager needs the complete output, and shortens it itself.
    let is_quiet = query.flag("q") && !build.owner.is_forwarded();
    let progress = app.backend.build_image(build, body_stream(body), is_quiet).await?;
    Ok(respond::progress(progress))
}

/// Returns what is left to do for a request of `POST /build` that another node executes.
pub(crate) fn forwarded_build(query: &Query, node_name: String) -> Result<ForwardedBuild, ApiError> {
    let request = build_request(query, &HeaderMap::new())?;
    let protocol = request.protocol;
    let outputs = json_parameter::<Option<_>>(query, "outputs")?.unwrap_or_default();
    let names = buildkit_server::forwarded_image_names(request, outputs)?;
    Ok(ForwardedBuild { node_name, names, protocol, is_quiet: query.flag("q") })
}

fn refuse_unsupported(query: &Query) -> Result<(), ApiError> {
    let refusals = [
        (
            !matches!(query.text("version"), "" | "1" | "2"),
            "this version of the builder is not supported: use 1 or 2",
        ),
        (query.flag("squash"), "squash is not supported: copy the files into a last stage FROM scratch"),
        (!query.text("securityopt").is_empty(), "securityopt is not supported in builds"),
        (
            !matches!(query.text("isolation"), "" | "default"),
            "isolation is not supported: Linux has only the value default",
        ),
    ];
    match refusals.into_iter().find(|(is_refused, _)| *is_refused) {
        Some((_, reason)) => Err(ApiError::not_supported(reason)),
        None => Ok(()),
    }
}

fn build_request(query: &Query, headers: &HeaderMap) -> Result<BuildRequest, ApiError> {
    let references = |names: &[String]| names.iter().map(|name| parse(name)).collect::<Result<Vec<_>, _>>();
    let cache_from: Option<Vec<String>> = json_parameter(query, "cachefrom")?;
    // `--build-arg NAME` without a value is null if the client has no such variable.
    let build_args: Option<BTreeMap<String, Option<String>>> = json_parameter(query, "buildargs")?;
    let ulimits: Option<Vec<Ulimit>> = json_parameter(query, "ulimits")?;
    Ok(BuildRequest {
        protocol: if query.text("version") == "2" { Protocol::BuildKit } else { Protocol::Classic },
        remote: query.text("remote").to_owned(),
        dockerfile: query.text("dockerfile").to_owned(),
        names: references(query.all("t"))?,
        build_args: build_args
            .unwrap_or_default()
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect(),
        labels: json_parameter::<Option<_>>(query, "labels")?.unwrap_or_default(),
        target: query.text("target").to_owned(),
        platform: super::image::platform::from_query(query)?,
        no_cache: if query.flag("nocache") { NoCache::All } else { NoCache::None },
        cache_from: references(&cache_from.unwrap_or_default())?,
        credentials: credentials(headers),
        pull: query.flag("pull"),
        network: query.text("networkmode").to_owned(),
        extra_hosts: extra_hosts(query)?,
        shm_size: query.number("shmsize")?.unwrap_or(0),
        resources: Resources {
            cpu_shares: query.number("cpushares")?.unwrap_or(0),
            cpu_period: query.number("cpuperiod")?.unwrap_or(0),
            cpu_quota: query.number("cpuquota")?.unwrap_or(0),
            cpuset_cpus: query.text("cpusetcpus").to_owned(),
            cpuset_mems: query.text("cpusetmems").to_owned(),
            memory: query.number("memory")?.unwrap_or(0),
            memory_swap: query.number("memswap")?.unwrap_or(0),
            cgroup_parent: query.text("cgroupparent").to_owned(),
            ulimits: ulimits.unwrap_or_default(),
            ..Resources::default()
        },
        ..BuildRequest::default()
    })
}

fn parse<T: FromStr<Err: std::fmt::Display>>(text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|error| ApiError::bad_request(format!("{error}")))
}

/// Returns the additional hosts, which clients send as a comma-separated list or as repeated parameters.
fn extra_hosts(query: &Query) -> Result<Vec<String>, ApiError> {
    let hosts: Vec<String> =
        query.all("extrahosts").iter().flat_map(|list| list.split(',')).map(str::to_owned).collect();
    match hosts.iter().find(|host| !host.contains(':')) {
        Some(invalid) => Err(ApiError::bad_request(format!("bad format for add-host: {invalid:?}"))),
        None => Ok(hosts),
    }
}

/// Returns the credentials by registry, as references name it.
fn credentials(headers: &HeaderMap) -> BTreeMap<String, Auth> {
    let header = headers.get(REGISTRY_CONFIG).and_then(|header| header.to_str().ok());
    let config = RegistryAuth::by_registry(header.unwrap_or_default()).unwrap_or_else(|_| {
        tracing::warn!("ignoring the header X-Registry-Config, which is not JSON in base64");
        BTreeMap::new()
    });
    let entry = |(server, auth): (String, RegistryAuth)| {
        let registry = if server == DOCKER_HUB { "docker.io".to_owned() } else { server };
        let auth = Auth {
            username: auth.username,
            password: auth.password,
            identity_token: auth.identitytoken,
            registry_token: auth.registrytoken,
        };
        (registry.trim_start_matches("https://").trim_end_matches('/').to_owned(), auth)
    };
    config.into_iter().map(entry).collect()
}

async fn prune(app: App, query: Query) -> RouteResult {
    let filters = query.filters(&["until", "type", "label", "label!"])?;
    if query.number::<i64>("min-free-space")?.is_some_and(|bytes| bytes > 0) {
        return Err(ApiError::not_supported("min-free-space is not supported: use max-used-space"));
    }
    let mut kept_bytes = 0;
    for name in ["keep-storage", "reserved-space", "max-used-space"] {
        kept_bytes = kept_bytes.max(query.number::<i64>(name)?.unwrap_or(0));
    }
    // `docker system prune` sends its filters here too. Build steps have no labels, so that none matches.
    if !filters.values("label").is_empty() {
        return Ok(respond::ok(&BuildCachePruned::default()));
    }
    Ok(respond::ok(&app.backend.prune_build_cache(filters, kept_bytes.unsigned_abs()).await?))
}

async fn commit(
    app: App,
    query: Query,
    OptionalJson(config): OptionalJson<engine_json::container::Config>,
) -> RouteResult {
    let name = match (query.text("repo"), query.text("tag")) {
        ("", _) => None,
        (repository, "") => Some(parse::<Reference>(repository)?),
        (repository, tag) => Some(parse(&format!("{repository}:{tag}"))?),
    };
    let options = CommitOptions {
        name,
        config,
        author: query.text("author").to_owned(),
        comment: query.text("comment").to_owned(),
        changes: query.all("changes").iter().flat_map(|changes| changes.lines()).map(str::to_owned).collect(),
        pause: query.text("pause").is_empty() || query.flag("pause"),
    };
    let id = app.backend.commit(query.text("container"), options).await?;
    Ok(respond::json(StatusCode::CREATED, &Committed { id }))
}

/// Returns a parameter that is JSON; `null` if it is absent.
fn json_parameter<T: DeserializeOwned>(query: &Query, name: &str) -> Result<T, ApiError> {
    let text = if query.text(name).is_empty() { "null" } else { query.text(name) };
    serde_json::from_str(text)
        .map_err(|error| ApiError::bad_request(format!("invalid value for {name:?}: {error}")))
}
