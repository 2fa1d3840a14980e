//! The listeners that serve only a part of the Engine API: the port of the metrics, and the read-only socket.

use crate::support::Lab;

#[test]
fn restricted_listeners_serve_no_changes_no_files_and_no_keys() {
    let lab = Lab::start("restricted", 1, 0);
    lab.drover("m1", "create --name box --volume data:/data drover/whoami").success();
    let socket = lab.host_dir("m1").join("drover-read.sock");
    let status = |server: &str, method: &str, path: &str| {
        let curl = "curl -sS --noproxy '*' --output /dev/null --write-out '%{http_code}'";
        lab.sh("m1", &format!("{curl} --request {method} {server}'{path}'")).success()
    };
    let read_only = format!("--unix-socket {} http://localhost", socket.display());
    let metrics = format!("http://{}:9323", lab.address("m1"));

    assert_eq!(status(&metrics, "GET", "/metrics"), "200");
    assert_eq!(status(&metrics, "GET", "/containers/box/json"), "404");
    assert_eq!(status(&read_only, "GET", "/containers/box/json"), "200");
    for (method, path) in [
        ("DELETE", "/containers/box"),
        ("GET", "/containers/box/archive?path=/"),
        ("GET", "/containers/box/export"),
        ("GET", "/images/drover/whoami/get"),
        ("GET", "/drover/volumes/data/export"),
        ("GET", "/swarm/unlockkey"),
        ("POST", "/grpc"),
        ("POST", "/session"),
    ] {
        assert_eq!(status(&read_only, method, path), "403", "{method} {path}");
        assert_eq!(status(&metrics, method, path), "404", "{method} {path}");
    }
}
