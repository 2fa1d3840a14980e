//! Traefik 3 and Drover read the same labels of the same services, and get the same requests. `PROPTEST_RNG_SEED` selects
//! other ones.

mod labels;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::project::find_program;
use crate::support::{CommandOutput, Lab, Service, eventually};
use labels::{Request, Router};

const SITES: usize = 40;
const REQUESTS_PER_SITE: usize = 40;
/// The first one defines the middlewares of all.
const SERVICES: [&str; 3] = ["a", "b", "c"];
/// The ports for HTTP and HTTPS.
const DROVER: [u16; 2] = [80, 443];
const TRAEFIK: [u16; 2] = [8000, 8443];

/// The headers that describe the proxy or its connection, and those of the texts of its own responses.
const IGNORED_IN_REQUESTS: [&str; 4] =
    ["forwarded", "x-forwarded-server", "accept-encoding", "content-length"];
const IGNORED_IN_RESPONSES: [&str; 4] = ["date", "content-length", "content-type", "connection"];

const AMBIGUOUS: &str = "a backend may take this path for that of a route with other restrictions";

/// The status, the headers of the response, and the service, request and headers that the replica reports.
type Outcome = BTreeSet<String>;

#[test]
fn traefik_and_drover_agree_on_generated_labels() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let random = &mut StdRng::seed_from_u64(seed);
    let sites: Vec<String> = (0..SITES).map(|number| format!("site{number:02}")).collect();
    let mut routers: Vec<Router> =
        sites.iter().flat_map(|site| labels::routers(random, site, &SERVICES)).collect();
    let (lab, generated) = (start(), routers.len());
    SERVICES.iter().for_each(|service| create(&lab, service, &mut routers));
    assert!(routers.len() * 10 >= generated * 9, "{} of {generated} routers are accepted", routers.len());
    for (service, ports) in SERVICES.iter().flat_map(|service| [(service, DROVER), (service, TRAEFIK)]) {
        eventually(&format!("{service} is served on {ports:?}"), || {
            let outcome = send(&lab, ports, &[get(&format!("https://{service}.test/"))])?.remove(0);
            if outcome.contains("status 200") { Ok(()) } else { Err(format!("{outcome:?}")) }
        });
    }

    let (mut differences, mut seen, mut ambiguous) = (Vec::new(), Outcome::new(), 0);
    for site in &sites {
        let mut requests: Vec<_> = (0..REQUESTS_PER_SITE).map(|_| labels::request(random, site)).collect();
        // After a response with HSTS, curl sends no plain HTTP.
        requests.sort_by_key(|request| request.url.starts_with("https"));
        let [drover, traefik] = [DROVER, TRAEFIK].map(|ports| send(&lab, ports, &requests).unwrap());
        // Without the prefix `/api`, `/apis` is the same as `/api/s`, which another router may restrict.
        ambiguous += drover.iter().filter(|own| own.contains(AMBIGUOUS)).count();
        let first = requests
            .iter()
            .zip(drover.iter().zip(&traefik))
            .find(|(_, (own, other))| own != other && !own.contains(AMBIGUOUS));
        differences.extend(first.map(|(request, (own, other))| {
            let routers: Vec<_> = routers.iter().filter(|router| router.name.starts_with(site)).collect();
            format!("{request:?}\n  Drover: {:?}\n  Traefik: {:?}\n  {routers:?}", own - other, other - own)
        }));
        seen.extend(traefik.into_iter().flatten());
    }

    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(ambiguous * 100 <= SITES * REQUESTS_PER_SITE, "{ambiguous} paths are refused as ambiguous");
    for status in [200, 301, 302, 307, 308, 401, 403, 404] {
        assert!(seen.contains(&format!("status {status}")), "no request got {status}");
    }
    for ports in [DROVER, TRAEFIK] {
        let outcomes = send(&lab, ports, &["https://limited.test/"; 5].map(get)).unwrap();
        assert_eq!(outcomes.iter().position(|outcome| outcome.contains("status 429")), Some(3), "{ports:?}");
    }
}

/// Starts a cluster with Traefik as a service, and a middleware `marked@file` for both proxies.
fn start() -> Lab {
    let lab = Lab::start("traefik-diff", 1, 0);
    lab.drover("m1", "swarm update --traefik-labels --acme-directory none").success();
    lab.drover("m1", "network create --driver overlay web").success();
    lab.drover("m1", "route options set marked request_headers=X-Set:yes").success();
    let file = lab.host_dir("m1").join("dynamic.toml");
    std::fs::write(&file, "http.middlewares.marked.headers.customRequestHeaders.X-Set = 'yes'").unwrap();
    let mounts =
        [(find_program("traefik"), "traefik"), (lab.socket("m1"), "api.sock"), (file, "dynamic.toml")];
    // The image has no dynamic loader.
    let libraries = ["lib", "lib64"].map(|name| (Path::new("/").join(name), name));
    let mounts = mounts.iter().chain(&libraries).filter(|(source, _)| source.exists());
    let mounts: String = mounts
        .map(|(source, target)| format!(" --mount type=bind,ro,src={},dst=/{target}", source.display()))
        .collect();
    let [http, https] = TRAEFIK;
    let flags = format!(
        "--network web {mounts} --publish mode=host,published={http},target=80 --publish mode=host,published={https},target=443 \
         --entrypoint /traefik drover/whoami --global.checknewversion=false --global.sendanonymoususage=false \
         --entrypoints.web.address=:80 --entrypoints.websecure.address=:443 --entrypoints.websecure.http.tls=true \
         --providers.file.filename=/dynamic.toml --providers.swarm.endpoint=unix:///api.sock --providers.swarm.network=web \
         --providers.swarm.exposedbydefault=false --providers.swarm.refreshseconds=1"
    );
    Service::create(&lab, "m1", "traefik", &flags).wait_until_running(1);
    lab
}

/// Creates a service. The routers that Drover refuses are removed, which takes one attempt, since it names all of them.
fn create(lab: &Lab, service: &str, routers: &mut Vec<Router>) {
    let attempt = |routers: &[Router]| {
        let mut labels = vec![
            format!("services.{service}.loadbalancer.server.port=8080"),
            format!("routers.{service}.rule=Host(`{service}.test`)"),
        ];
        for Router { name, options, .. } in routers.iter().filter(|router| router.service == service) {
            labels.extend(options.iter().map(|option| format!("routers.{name}.{option}")));
        }
        if service == SERVICES[0] {
            labels.extend(labels::MIDDLEWARES.lines().map(|line| format!("middlewares.{line}")));
            labels.extend(
                ["average=1", "period=1h", "burst=3"].map(|it| format!("middlewares.limit.ratelimit.{it}")),
            );
            labels.extend(
                ["rule=Host(`limited.test`)", "middlewares=limit"].map(|it| format!("routers.limited.{it}")),
            );
        }
        let mut command = lab.client(&lab.socket("m1"));
        command.args(["service", "create", "--detach", "--network=web", "--name", service]);
        // Random routers lead to the same replicas with and without restrictions.
        command.args(["--accept-risk=open-entry-point", "--accept-risk=removed-restriction"]);
        command.args([
            "--label=traefik.enable=1",
            "--label=traefik.port=9",
            "--label=traefik.constraint-label=public",
        ]);
        command.args(labels.iter().map(|label| format!("--label=traefik.http.{label}")));
        CommandOutput::run(command.arg("drover/whoami"))
    };
    let first = attempt(routers);
    if !first.is_success() {
        routers.retain(|router| !first.stderr.contains(&format!("routers.{}.", router.name)));
        attempt(routers).success();
    }
}

fn get(url: &str) -> Request {
    Request { method: "GET", url: url.to_owned(), headers: Vec::new() }
}

/// Sends requests to one of the proxies: with HTTP/1.1, or with TLS and HTTP/2.
fn send(lab: &Lab, ports: [u16; 2], requests: &[Request]) -> Result<Vec<Outcome>, String> {
    const END: &str = "<end>";
    let (mut curl, node) = (Command::new("curl"), lab.address("m1"));
    for (index, Request { method, url, headers }) in requests.iter().enumerate() {
        let port = ports[usize::from(url.starts_with("https"))];
        curl.arg(if index == 0 { "--fail-early" } else { "--next" });
        curl.args(["-sSik", "--noproxy", "*", "--max-time", "60", "--write-out", END, "--request", method]);
        curl.args(["--connect-to", &format!("::{node}:{port}"), url]);
        curl.args(headers.iter().flat_map(|header| ["--header", header]));
    }
    let outcomes: Vec<_> =
        CommandOutput::run(&mut curl).into_result()?.split_terminator(END).map(outcome).collect();
    assert_eq!(outcomes.len(), requests.len());
    Ok(outcomes)
}

fn outcome(response: &str) -> Outcome {
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    if body.starts_with(AMBIGUOUS) {
        return [AMBIGUOUS.to_owned()].into();
    }
    let head = head.replace(", charset=\"UTF-8\"", "");
    let status = head.split_whitespace().nth(1).unwrap();
    // Without a router, no labels apply.
    let headers = head.lines().filter(|_| status != "404").filter_map(|line| line.split_once(": "));
    let headers = headers
        .map(|(name, value)| (name.to_lowercase(), value))
        .filter(|(name, _)| !IGNORED_IN_RESPONSES.contains(&name.as_str()));
    let is_compared = |name: &str| match name.strip_prefix("header ") {
        Some(header) => !IGNORED_IN_REQUESTS.contains(&header),
        None => ["service", "request"].contains(&name),
    };
    let reported =
        body.lines().filter(|line| line.split_once(": ").is_some_and(|(name, _)| is_compared(name)));
    let lines =
        headers.map(|(name, value)| format!("response {name}: {value}")).chain(reported.map(str::to_owned));
    lines.chain([format!("status {status}")]).collect()
}
