//! Stacks with the labels of Traefik. `clients/traefik.rs` compares their meaning with Traefik itself.

use crate::support::{Lab, eventually};

/// The lines with a comment are refused.
const STACK: &str = "
services:
  web:
    image: drover/whoami
    deploy:
      labels:
        - traefik.enable=1
        - traefik.constraint-label=public
        - traefik.http.routers.web.rule=HostRegexp(`^shop[0-9]`) && !PathPrefix(`/admin`)
        - traefik.http.routers.web.middlewares=versioned
        - traefik.http.routers.web.tls.options=mutual@file #
        - traefik.http.services.web.loadbalancer.server.port=8080
        - traefik.tcp.routers.db.rule=HostSNI(`*`) #
  shared:
    image: drover/whoami
    deploy:
      replicas: 0
      labels:
        - traefik.enable=true
        - traefik.http.middlewares.versioned.addprefix.prefix=/v1
        - traefik.http.middlewares.waf.plugin.waf.enabled=true #
";

#[test]
fn stack_is_served_once_the_labels_of_one_refusal_are_removed() {
    let lab = Lab::start("traefik-labels", 1, 0);
    lab.drover("m1", "swarm update --traefik-labels --acme-directory none").success();
    let (file, node) = (lab.host_dir("m1").join("compose.yaml"), lab.address("m1"));
    let deploy = |text: &str| {
        std::fs::write(&file, text).unwrap();
        lab.drover("m1", &format!("stack deploy --detach -c {} shop", file.display()))
    };
    let expect = |url: &str, expected: &str| {
        eventually(&format!("{url} gets {expected}"), || {
            let curl = format!("curl -sSik --noproxy '*' --max-time 60 --connect-to ::{node}: https://{url}");
            let response = lab.sh("m1", &curl).into_result()?;
            if response.contains(expected) { Ok(()) } else { Err(response) }
        })
    };

    deploy(STACK).fails_with(&["web.tls.options", "tcp.routers.db.rule", "plugin.waf.enabled"]);
    let accepted: Vec<&str> = STACK.lines().filter(|line| !line.ends_with('#')).collect();
    let output = deploy(&accepted.join("\n"));

    assert!(output.stderr.contains("ignoring traefik.constraint-label"), "{}", output.stderr);
    expect("shop1.test/cart", "request: GET /v1/cart");
    expect("shop.test/cart", "HTTP/2 404");
    expect("shop1.test/admin", "HTTP/2 404");
    expect("shop1.test/ADMIN", "HTTP/2 400");

    lab.drover("m1", "service rm shop_shared").success();

    expect("shop1.test/cart", "HTTP/2 503");
}
