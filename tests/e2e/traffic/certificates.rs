//! Certificates by DNS-01, and the commands on them, with Pebble as the ACME server and Knot as the name server.

use serde_json::json;

use crate::support::{
    Knot, Lab, Pebble, Service, add_name, create_certificate, eventually, eventually_prints,
};

/// The key for both TSIG and external account binding.
const KEY: &str = Knot::KEY;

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
    // The hosts of the zone have no addresses: only DNS-01 can validate them.
    let (knot, address) = (Knot::start(&lab, "m1", "_acme-challenge TXT other", "TXT"), lab.address("m1"));
    let binding =
        json!({"externalAccountBindingRequired": true, "externalAccountMACKeys": {"customer": KEY}});
    let pebble = Pebble::start_with(&lab, "m1", binding, &["-dnsserver", &format!("{address}:53")]);
    for (name, lines) in
        [("eab", format!("customer:{KEY}")), ("wrong", knot.provider("YWJj")), ("dns", knot.provider(KEY))]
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
    let zone = knot.read("").unwrap();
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
