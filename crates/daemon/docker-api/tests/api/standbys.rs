//! The routes of a node for standbys.

use http::Request;
use model::StandbyId;

use crate::support::Host;

#[tokio::test]
async fn routes_of_a_standby_refuse_anything_but_its_id() {
    let host = Host::manager().await;
    let id = StandbyId::from_bits(1).to_string();

    for (method, action, status) in [
        ("GET", "/index", 200),
        ("POST", "/index", 204),
        ("POST", "/prepare", 200),
        ("POST", "/send", 200),
        ("POST", "/receive", 200),
        ("POST", "/promote", 200),
        ("DELETE", "", 204),
    ] {
        for (id, expected) in [(id.as_str(), status), ("data", 400)] {
            let request = Request::builder().method(method).uri(format!("/drover/standbys/{id}{action}"));
            let body = if method == "POST" && action != "/promote" { "{}" } else { "" };

            let response = host.send(request.header("content-type", "application/json"), body).await;

            assert_eq!(response.status, expected, "{method} {id}{action}");
        }
    }
}
