//! Options of routes in a stack, with nginx as the authentication server.

use crate::support::{Lab, eventually, image_archive};
use crate::traffic::routes::wait_for;

const STACK: &str = r#"
services:
  auth:
    image: nginx
    entrypoint: [nginx, -c, /auth.conf]
    configs: [auth.conf]
    ports: ["9091:9091"]
    routes: [http://login.test]
  web:
    image: drover/whoami
    routes:
      - url: http://shop.test
        port: 8080
        forward_auth: http://auth:9091/verify
        forward_auth_headers: [Remote-User]
        request_headers: ["X-List: a, b", "X-Tenant: shop"]
        rewrite: ^/v1/(.*) /api/$$1
        redirect_regex: /old/ /new/ permanent
      - {url: http://external.test, port: 8080, forward_auth: "http://localhost:9091/verify"}
      - {url: http://files.test, port: 8080, dot_segments: true}
configs:
  auth.conf:
    content: |
      daemon off; user root; pid /nginx.pid; error_log stderr; events {}
      http {
        access_log off;
        server {
          listen 9091;
          add_header Remote-User $$cookie_user;
          if ($$cookie_user) { return 204; }
          return 302 http://login.test/?rd=$$http_x_forwarded_host$$http_x_forwarded_uri;
        }
      }
"#;

#[test]
fn stack_is_behind_its_authentication_service_and_closed_without_it() {
    let lab = Lab::start("options", 1, 1);
    let (file, node) = (lab.host_dir("m1").join("compose.yaml"), lab.address("w1"));
    lab.load_on_all_hosts(&image_archive("nginx"));
    std::fs::write(&file, STACK).unwrap();

    // The route `files.test` leads to the same replica without authentication.
    let deploy = "stack deploy --detach=false --resolve-image never --accept-risk open-entry-point";
    lab.drover("m1", &format!("{deploy} -c {} shop", file.display())).success();

    for host in ["shop.test", "external.test"] {
        wait_for(node, &format!("--include http://{host}/a"), &format!("http://login.test/?rd={host}/a"));
        wait_for(node, &format!("--cookie user=ann http://{host}/"), "service: shop_web");
    }
    let text = wait_for(node, "--cookie user=ann http://shop.test/v1/a?b", "request: GET /api/a?b");
    assert!(
        ["remote-user: ann", "x-list: a, b\n", "x-tenant: shop"].iter().all(|it| text.contains(it)),
        "{text}"
    );
    wait_for(node, "--include http://shop.test/old/a", "Location: http://shop.test/new/a");
    wait_for(node, "http://files.test/.%2Fa.txt", "request: GET /.%2Fa.txt");

    lab.drover("m1", "service rm shop_auth").success();

    wait_for(node, "--include --cookie user=ann http://shop.test/", " 500 ");
    eventually("`why` names the missing service", || {
        let text = lab.sh("m1", "drover why || true").into_result()?;
        if text.contains("authentication service 'shop_auth' does not exist") { Ok(()) } else { Err(text) }
    });
}
