//! Routes and their certificates, with curl as the client and Pebble as the ACME server.

use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::support::{
    BackgroundProcess, Client, CommandOutput, Lab, Pebble, Service, add_name, create_certificate, eventually,
};

const WHOAMI: &str = "--label drover.route.port=8080 drover/whoami";

/// Runs curl on this machine, with a node as the address of all names.
fn curl(node: Ipv4Addr, args: &str) -> Result<String, String> {
    let mut command = Command::new("curl");
    command.args([
        "--silent",
        "--show-error",
        "--noproxy",
        "*",
        "--max-time",
        "60",
        "--connect-to",
        &format!("::{node}:"),
    ]);
    CommandOutput::run(command.args(args.split_whitespace())).into_result()
}

pub fn wait_for(node: Ipv4Addr, args: &str, expected: &str) -> String {
    let respond =
        || curl(node, args).and_then(|text| if text.contains(expected) { Ok(text) } else { Err(text) });
    eventually(&format!("{args} prints {expected:?}"), respond).0
}

/// Waits until the line of a URL in `route ls` has a text.
fn wait_for_status(lab: &Lab, host: &str, url: &str, expected: &str) {
    eventually(&format!("{url} is {expected:?}"), || {
        let list = lab.drover(host, "route ls").into_result()?;
        let is_expected = |line: &str| line.starts_with(&format!("{url} ")) && line.contains(expected);
        if list.lines().any(is_expected) { Ok(()) } else { Err(list) }
    });
}

/// Sends requests for `https://shop.test` to nodes during `changes`, and fails if one of them does.
fn under_load(nodes: &[Ipv4Addr], changes: impl FnOnce()) {
    /// Ends the load even if the changes panic.
    struct StopGuard<'a>(&'a AtomicBool);
    impl Drop for StopGuard<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let (is_done, requests) = (&AtomicBool::new(false), &AtomicUsize::new(0));
    std::thread::scope(|scope| {
        for (node, protocol) in nodes.iter().zip(["--http1.1", "--http2"].into_iter().cycle()) {
            // The certificates are so short-lived that one may expire on a busy machine.
            let args =
                format!("{protocol} --insecure --fail --fail-early --rate 20/s https://shop.test/?[1-20]");
            scope.spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    requests.fetch_add(
                        curl(*node, &args).unwrap().matches("service: ").count(),
                        Ordering::Relaxed,
                    );
                }
            });
        }
        let _guard = StopGuard(is_done);
        changes();
    });
    assert!(requests.load(Ordering::Relaxed) >= 20 * nodes.len());
}

#[test]
fn one_order_serves_five_nodes_and_no_request_fails_during_changes() {
    let lab = Lab::start_for_faults("acme", 3, 2);
    let pebble = Pebble::start(&lab, "w1", 45);
    add_name(&lab, "shop.test", lab.address("w2"));
    add_name(&lab, "alpn.test", lab.address("w1"));
    lab.drover("m1", &format!("swarm update --acme-email ops@example.com {}", pebble.flags)).success();
    let verified = format!("--cacert {} https://shop.test/", pebble.root());

    let flags = format!(
        "--replicas 2 --constraint node.role==worker --update-order start-first --route https://shop.test {WHOAMI}"
    );
    Service::create(&lab, "m2", "web", &flags).wait_until_running(2);

    wait_for(lab.address("m1"), &verified, "service: web");
    assert_eq!(pebble.count("Added order"), 1);
    for host in lab.hosts() {
        wait_for(lab.address(host), &verified, "header x-forwarded-proto: https");
    }
    wait_for_status(&lab, "m3", "https://shop.test", "ready");
    let serial = || {
        let chain =
            curl(lab.address("w1"), "--insecure --output /dev/null --write-out %{certs} https://shop.test/")?;
        chain.lines().find(|line| line.starts_with("Serial Number")).map(str::to_owned).ok_or(chain)
    };
    let (first_serial, leader) = (serial().unwrap(), lab.leader("m1").unwrap());
    let manager = lab.hosts_except(&[&leader])[0];

    under_load(&lab.addresses(&[manager, "w1"]), || {
        lab.drover(manager, "swarm update --acme-challenge tls-alpn-01").success();
        lab.drover(manager, "service update --detach --route-add https://alpn.test web").success();
        wait_for(lab.address("w2"), &verified.replace("shop", "alpn"), "service: web");
        lab.drover(manager, "service update --force --replicas 4 web").success();
        lab.run_lab("kill", &[&leader]).success();
        eventually("the new leader renews the certificate", || {
            serial().and_then(|serial| if serial == first_serial { Err(serial) } else { Ok(()) })
        });
        lab.run_lab("pause", &["w2"]).success();
        Client { host: manager, ..Client::both(&lab, manager)[0] }
            .wait_for_output("node inspect --format {{.Status.State}} w2", "down");
    });

    assert_eq!(pebble.count("accounts in memory"), 1);
    for host in [manager, "w1"] {
        let found = lab.traverse_data_root(host, "grep -rl 'PRIVATE KEY' --exclude-dir=images .");
        assert_eq!(found, "./swarm/identity.pem");
    }
}

#[test]
fn challenges_are_answered_on_hosts_with_a_bound_set() {
    let lab = Lab::start("acme-bound", 1, 0);
    let (pebble, node) = (Pebble::start(&lab, "m1", 86_400), lab.address("m1"));
    let challenges = ["http-01", "tls-alpn-01"];
    for name in challenges {
        add_name(&lab, &format!("{name}.test"), node);
    }
    lab.drover("m1", &format!("swarm update --acme-email ops@example.com {}", pebble.flags)).success();
    lab.drover("m1", "route options set office allow=192.0.2.1 hosts=http-01.test,tls-alpn-01.test")
        .success();

    for name in challenges {
        lab.drover("m1", &format!("swarm update --acme-challenge {name}")).success();
        Service::create(&lab, "m1", name, &format!("--route https://{name}.test {WHOAMI}"));

        wait_for(node, &format!("--include --cacert {} https://{name}.test/", pebble.root()), " 403 ");
    }
}

#[test]
fn failed_orders_report_the_reason() {
    let lab = Lab::start("acme-errors", 1, 0);
    let pebble = Pebble::start(&lab, "m1", 86_400);
    let unused_address = Ipv4Addr::from_bits(lab.address("m1").to_bits() & !0xff | 250);
    add_name(&lab, "shop.test", unused_address);
    Service::create(&lab, "m1", "web", &format!("--route https://shop.test {WHOAMI}"));
    let status = |expected: &str| wait_for_status(&lab, "m1", "https://shop.test", expected);

    status("self-signed certificate: Let's Encrypt issues no certificates for private names");
    wait_for(lab.address("m1"), "--insecure https://shop.test/", "service: web");

    let without_ca = pebble.flags.split(" --acme-ca").next().unwrap();
    lab.drover("m1", &format!("swarm update {without_ca}")).success();
    status("invalid peer certificate");

    lab.drover("m1", &format!("swarm update {}", pebble.flags)).success();
    status(&format!("shop.test resolves to {unused_address}: if that is the public address of a node"));

    let (_server, flags) = start_rate_limited_server(&lab);
    lab.drover("m1", &format!("swarm update {flags}")).success();
    status("the ACME server has applied a rate limit: too many accounts (next attempt within 120 min)");
}

/// Starts an ACME server that answers with a rate limit, which Pebble cannot. Returns the flags that select it.
fn start_rate_limited_server(lab: &Lab) -> (BackgroundProcess, String) {
    let (dir, url) = (lab.host_dir("m1"), "https://127.0.0.1:14001");
    let (certificate, key) = create_certificate(&dir, "limited", "IP:127.0.0.1");
    let directory = serde_json::json!({"newNonce": format!("{url}/dir"), "newAccount": url, "newOrder": url});
    let problem =
        serde_json::json!({"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many accounts"});
    // nginx is not installed, so that its default directories are missing.
    let temporary_paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path /run/nginx-{kind};"))
        .concat();
    let config = format!(
        "daemon off; master_process off; pid /run/nginx.pid; error_log stderr; events {{}}
         http {{ access_log off; {temporary_paths}
           server {{ listen 14001 ssl; ssl_certificate {certificate}; ssl_certificate_key {key};
           location /dir {{ add_header Replay-Nonce nonce; return 200 '{directory}'; }}
           location / {{ add_header Retry-After 7200 always; return 429 '{problem}'; }} }} }}"
    );
    let path = dir.join("nginx.conf").display().to_string();
    std::fs::write(&path, config).unwrap();
    let server = BackgroundProcess::start(lab.command_on("m1", &["nginx", "-c", &path]));
    eventually("nginx listens", || {
        lab.sh("m1", &format!("curl -sSfk --noproxy '*' {url}/dir")).into_result()
    });
    (server, format!("--acme-directory {url}/dir --acme-ca {certificate}"))
}

#[test]
fn stack_has_routes_with_its_own_certificate() {
    let lab = Lab::start_for_faults("routes", 1, 1);
    let (dir, node) = (lab.host_dir("m1"), lab.address("w1"));
    let (certificate, _) = create_certificate(&dir, "site", "DNS:shop.test,DNS:*.shop.test");
    let file = "
services:
  web:
    image: drover/whoami
    routes:
      - {url: https://shop.test https://*.shop.test, port: 8080, certificate: [chain, key]}
      - {url: https://shop.test/api, port: 8080, strip_prefix: true}
secrets:
  chain: {file: site.crt}
  key: {file: site.key}
";
    std::fs::write(dir.join("compose.yaml"), file).unwrap();
    let deploy = || {
        lab.drover("m1", &format!("stack deploy --detach=false -c {}/compose.yaml shop", dir.display()))
            .success()
    };
    let verified = |url: &str| format!("--cacert {certificate} {url}");

    deploy();

    wait_for(node, &verified("https://a.shop.test/"), "service: shop_web");
    wait_for(node, &verified("https://shop.test/api/users"), "request: GET /users");
    let task_ids = || lab.drover("m1", "service ps --quiet shop_web").success();
    let tasks = task_ids();
    under_load(&[node], || {
        create_certificate(&dir, "site", "DNS:shop.test,DNS:*.shop.test");
        deploy();
        wait_for(node, &verified("https://shop.test/"), "service: shop_web");
    });
    assert_eq!(task_ids(), tasks);
    mistakes_are_refused(&lab);
    labels_of_traefik_are_routes(&lab);
    routes_are_served_without_managers(&lab, &verified("https://shop.test/"));
}

fn mistakes_are_refused(lab: &Lab) {
    let create = |flags: &str| {
        lab.docker("m1", &format!("service create --detach --name other {flags} drover/whoami"))
    };
    let other = "--label drover.route=https://b.shop.test --label drover.route.certificate";

    create("--label drover.route=https://shop.test/api")
        .fails_with(&["already in use by service 'shop_web'"]);
    create("--label drover.route=https://a.test --label drover.route.gzip=true")
        .fails_with(&["drover.route.gzip", "compress"]);
    create("--publish 443:8080").fails_with(&["port 443", "shop_web"]);
    create(&format!("{other}=shop_chain,shop_key.2"))
        .fails_with(&["the private key does not belong to the certificate"]);
    lab.docker("m1", "secret rm shop_key.2").fails_with(&["in use", "shop_web"]);
}

fn labels_of_traefik_are_routes(lab: &Lab) {
    lab.drover("m1", "swarm update --traefik-labels").success();
    let labels =
        "--label traefik.enable=true --label traefik.http.services.old.loadbalancer.server.port=8080";
    let create = |rule: &str| {
        lab.docker("m1", &format!("service create --detach --name old {labels} --label 'traefik.http.routers.old.rule={rule}' drover/whoami"))
    };

    create("HostSNI(`*`)").fails_with(&["HostSNI"]);
    create("Host(`a.test`) || Host(`b.test`) && PathPrefix(`/old`)").success();

    let node = lab.address("w1");
    wait_for(node, "--insecure https://b.test/older", "service: old");
    wait_for(node, "--include http://b.test/older", "https://b.test/older");
    lab.drover("m1", "service update --detach --route-add https://c.test old")
        .fails_with(&["labels of both Drover and Traefik"]);
}

/// The journal of a node has no keys, so that a daemon that restarts must leave its routes alone.
fn routes_are_served_without_managers(lab: &Lab, args: &str) {
    lab.drover("m1", "service update --constraint-add node.role==worker shop_web").success();
    lab.run_lab("kill", &["m1"]).success();

    under_load(&[lab.address("w1")], || {
        lab.run_lab("kill", &["--daemon", "w1"]).success();
        lab.run_lab("start", &["w1"]).success();
        eventually("the daemon has applied its journal", || {
            lab.drover("w1", "network inspect ingress").into_result()
        });
    });

    assert!(curl(lab.address("w1"), args).unwrap().contains("service: shop_web"));
}
