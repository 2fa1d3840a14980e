//! Certificates by DNS-01, and the commands on them, with Pebble as the ACME server and Knot as the name server.

use serde_json::json;

use crate::support::{
    BackgroundProcess, Lab, Pebble, Service, add_name, create_certificate, eventually, eventually_prints,
};

/// The key for both TSIG and external account binding.
const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWYwMTIz";

/// Serves the zone `shop.test`, whose hosts have no addresses: only DNS-01 can validate them.
fn start_knot(lab: &Lab) -> BackgroundProcess {
    let (dir, address) = (lab.host_dir("m1").display().to_string(), lab.address("m1"));
    let zone =
        format!("$TTL 60\n@ SOA ns ops 1 60 60 60 60\n@ NS ns\nns A {address}\n_acme-challenge TXT other\n");
    let config = format!(
        "server:\n  listen: {address}@53\n  rundir: /run\ndatabase:\n  storage: {dir}\n\
         log:\n  - target: {dir}/knot.log\n    any: info\n\
         key:\n  - id: drover\n    algorithm: hmac-sha256\n    secret: {KEY}\n\
         acl:\n  - id: acme\n    key: drover\n    action: update\n    update-type: TXT\n\
         zone:\n  - domain: shop.test\n    file: {dir}/zone\n    acl: acme\n"
    );
    std::fs::write(format!("{dir}/zone"), zone).unwrap();
    std::fs::write(format!("{dir}/knot.conf"), config).unwrap();
    add_name(lab, "ns.shop.test", address);
    let knot = BackgroundProcess::start(lab.command_on("m1", &["knotd", "-c", &format!("{dir}/knot.conf")]));
    eventually("Knot has its zone", || zone_text(lab));
    knot
}

fn zone_text(lab: &Lab) -> Result<String, String> {
    lab.sh("m1", "knotc -s /run/knot.sock zone-read shop.test").into_result()
}

fn wait_for(lab: &Lab, line: &str, expected: &str) {
    eventually_prints(&[expected], || lab.sh("m1", &format!("{line} || true")));
}

/// Waits until a host has a trusted certificate other than `former`, and returns its serial number.
fn wait_for_certificate(lab: &Lab, root: &str, host: &str, former: &str) -> String {
    let line = format!(
        "openssl s_client -connect {}:443 -servername {host} -verify_hostname {host} -verify_return_error \
         -CAfile {root} </dev/null | openssl x509 -noout -serial",
        lab.address("m1")
    );
    let serial = || {
        let serial = lab.sh("m1", &line).into_result()?.replace("serial=", "");
        if serial == former { Err(serial) } else { Ok(serial) }
    };
    eventually(&format!("{host} has a new certificate"), serial).0
}

#[test]
fn wildcard_is_ordered_by_dns_and_renewed_and_revoked_on_request() {
    let lab = Lab::start("acme-dns", 1, 0);
    let (_knot, address) = (start_knot(&lab), lab.address("m1"));
    let binding =
        json!({"externalAccountBindingRequired": true, "externalAccountMACKeys": {"customer": KEY}});
    let pebble = Pebble::start_with(&lab, "m1", binding, &["-dnsserver", &format!("{address}:53")]);
    let provider = |key| format!("provider=rfc2136 server={address} key_name=drover key_secret={key}");
    for (name, lines) in
        [("eab", format!("customer:{KEY}")), ("wrong", provider("YWJj")), ("dns", provider(KEY))]
    {
        lab.sh("m1", &format!("printf '%s\\n' {lines} | drover secret create {name} -")).success();
    }
    let update = |flags: &str| lab.sh("m1", &format!("drover swarm update {flags}")).success();
    let served = |host, former: &str| wait_for_certificate(&lab, &pebble.root(), host, former);

    update(&format!("--acme-dns '*.shop.test=wrong' {}", pebble.flags));
    wait_for(&lab, "drover why", "--acme-eab");
    update("--acme-eab eab");
    wait_for(&lab, "drover route renew '*.shop.test' 2>&1", "has refused the update");
    update("--acme-dns '*.shop.test=dns'");
    let routes = "--label drover.route=shop.test,a.shop.test,b.shop.test,*.eu.shop.test";
    Service::create(&lab, "m1", "web", &format!("--replicas 0 {routes} drover/whoami"));

    let [apex, first, shared, _] =
        ["shop.test", "a.shop.test", "b.shop.test", "c.eu.shop.test"].map(|host| served(host, ""));
    assert!(first == shared && first != apex);
    assert_eq!(pebble.count("Issued certificate"), 3);

    lab.drover("m1", "route renew https://A.shop.test/x").prints(&["*.shop.test: new certificate"]);
    let second = served("b.shop.test", &first);
    lab.drover("m1", "route revoke a.shop.test unknown.test").fails_with(&["'*.shop.test'", "not found"]);
    lab.sh("m1", "drover route revoke --key-compromise '*.shop.test'").prints(&["revoked; new certificate"]);
    let third = served("b.shop.test", &second);

    for (serial, expected) in [(first, "Revoked"), (second, "Revoked"), (third, "Valid")] {
        let url = format!("https://{address}:15000/cert-status-by-serial/{serial}");
        lab.sh("m1", &format!("curl -sSk --noproxy '*' {url}")).prints(&[&format!("\"{expected}\"")]);
    }
    let zone = zone_text(&lab).unwrap();
    assert!(zone.matches(" TXT ").count() == 1 && zone.contains("other"), "{zone}");
}

#[test]
fn valid_certificates_cause_no_order() {
    let lab = Lab::start("acme-kept", 1, 0);
    let pebble = Pebble::start(&lab, "m1", 86_400);
    add_name(&lab, "shop.test", lab.address("m1"));
    let (certificate, key) = create_certificate(&lab.host_dir("m1"), "own", "DNS:*.own.test");
    lab.sh("m1", &format!("cat {certificate} {key} | drover secret create own -")).success();
    let create =
        |name, flags| Service::create(&lab, "m1", name, &format!("--replicas 0 {flags} drover/whoami"));
    create("own", "--route https://*.own.test --label drover.route.certificate=own");
    create("web", "--route shop.test --route a.own.test");

    lab.drover("m1", &format!("swarm update {}", pebble.flags)).success();

    wait_for_certificate(&lab, &pebble.root(), "shop.test", "");
    wait_for_certificate(&lab, &certificate, "a.own.test", "");
    assert_eq!(pebble.count("Added order"), 1);

    lab.drover("m1", "swarm update --acme-directory https://127.0.0.1:1/staging").success();

    lab.drover("m1", "route renew shop.test").prints(&[":14000/dir"]);
    assert_eq!(pebble.count("Added order"), 2);
}
