//! Details of the Engine API that tools rely on: platforms, filters, and the formats of streams.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Client, Lab, Service, image_archive};

/// A platform that no test host has.
const OTHER: &str = "linux/s390x";

#[test]
fn engine_api_details_match_dockers() {
    let lab = Lab::start("engine-api", 1, 1);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    for name in ["db", "cl", "clone"] {
        lab.docker("m1", &format!("run --detach --name {name} busybox sleep 1000")).success();
    }

    for client in Client::both(&lab, "m1") {
        other_platforms_are_refused(client);
    }
    all_tags_are_pulled(&lab);
    several_platforms_are_saved_and_loaded(&lab);
    filters_are_patterns(&lab);
    images_are_described(&lab);
    objects_are_read_as_they_were_created(&lab);
    start_request_selects_the_framing(&lab);
    health_tests_of_no_kind_are_refused(&lab);
    websocket_reaches_a_task_of_another_node(&lab);
}

/// Sends a request to the manager, and returns the status and the body of the response.
pub fn request(lab: &Lab, method: &str, path: &str, body: &Value) -> (u16, Vec<u8>) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let headers = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    let mut stream = connect(lab);
    write!(stream, "{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").unwrap();
    let head = read_until(&mut stream, b"\r\n\r\n");
    let mut body = Vec::new();
    stream.read_to_end(&mut body).unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body)
}

pub fn get(lab: &Lab, path: &str) -> Value {
    serde_json::from_slice(&request(lab, "GET", path, &Value::Null).1).unwrap()
}

fn connect(lab: &Lab) -> UnixStream {
    let stream = UnixStream::connect(lab.socket("m1")).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    stream
}

fn read_until(stream: &mut UnixStream, end: &[u8]) -> String {
    let (mut bytes, mut byte) = (Vec::new(), [0]);
    while !bytes.ends_with(end) {
        stream.read_exact(&mut byte).unwrap();
        bytes.push(byte[0]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn other_platforms_are_refused(client: Client<'_>) {
    let own = client.run("image inspect --format {{.Os}}/{{.Architecture}} busybox").success();
    let archive = image_archive("busybox");
    client.run("tag busybox spare").success();

    for command in ["create --pull never", "image inspect", "history", "image rm"] {
        client.run(&format!("{command} --platform {OTHER} spare")).fails_with(&["does not match"]);
    }
    client.run(&format!("load --platform {OTHER} -i {}", archive.display())).fails_with(&[OTHER]);

    client.run(&format!("load --platform {own} -i {}", archive.display())).prints(&["Loaded image"]);
    client.run(&format!("run --rm --platform {own} spare true")).success();
    client.run(&format!("image rm --platform {own} spare")).prints(&["Untagged: spare"]);
}

fn all_tags_are_pulled(lab: &Lab) {
    let names = "localhost:5000/shop:1 localhost:5000/shop:2";
    for name in names.split(' ') {
        lab.docker("m1", &format!("tag busybox {name}")).success();
    }
    lab.docker("m1", "push --all-tags localhost:5000/shop").success();

    for client in Client::both(lab, "m1") {
        client.run(&format!("rmi {names}")).success();
        client.run("pull --all-tags localhost:5000/shop").success();

        assert_eq!(client.run("images --format {{.Tag}} localhost:5000/shop").success(), "1\n2");
    }
}

fn filters_are_patterns(lab: &Lab) {
    let list = |command: &str| {
        let output = lab.docker("m1", command).success();
        let mut lines: Vec<&str> = output.lines().collect();
        lines.sort_unstable();
        lines.join(" ")
    };
    for name in ["db", "clone"] {
        lab.docker("m1", &format!("volume create {name}")).success();
    }

    assert_eq!(list("ps --filter 'name=^(db|cl)$' --format {{.Names}}"), "cl db");
    assert_eq!(list("volume ls --filter 'name=^(db|cl)$' --quiet"), "db");
    assert_eq!(list("network ls --filter 'name=^(host|none)$' --format {{.Name}}"), "host none");
    assert_eq!(list("images --format {{.Repository}} '*'"), "busybox");
    assert_eq!(list("images --format {{.Tag}} '*/shop:[2-9]'"), "2");
    lab.docker("m1", "images --filter before=busybox").success();
}

fn images_are_described(lab: &Lab) {
    let image = get(lab, "/images/busybox/json?manifests=1");
    let container = get(lab, "/containers/db/json");
    let history = get(lab, "/images/busybox/history");

    let manifest = &image["Manifests"][0];
    assert_eq!(manifest["ImageData"]["Containers"].as_array().unwrap().len(), 3);
    assert_eq!(manifest["Descriptor"]["platform"]["os"], "linux");
    assert_eq!(manifest["Descriptor"], container["ImageManifestDescriptor"]);
    assert_eq!(manifest["Descriptor"], get(lab, "/containers/json")[0]["ImageManifestDescriptor"]);
    assert!(image["Descriptor"]["digest"].as_str().unwrap().starts_with("sha256:"));
    assert_eq!(image["GraphDriver"], container["GraphDriver"]);
    let packed_share = manifest["Size"]["Content"].as_f64().unwrap() / image["Size"].as_f64().unwrap();
    assert!((0.2..1.0).contains(&packed_share), "{manifest}");
    let sizes = history.as_array().unwrap().iter().map(|step| step["Size"].as_i64().unwrap());
    assert_eq!(image["Size"], sizes.sum::<i64>());
    assert_eq!(get(lab, "/images/json")[0]["SharedSize"], -1);
    assert_eq!(get(lab, "/images/json?shared-size=1")[0]["SharedSize"], 0);
    assert!(get(lab, "/images/json?filter=drover/whoami")[0]["Created"].as_i64().unwrap() > 0);
    lab.docker("m1", "image ls --tree").prints(&["busybox", "linux/"]);
}

fn objects_are_read_as_they_were_created(lab: &Lab) {
    let (_, volume) = request(lab, "POST", "/volumes/create", &json!({"Name": "new"}));
    let volume: Value = serde_json::from_slice(&volume).unwrap();
    assert!(get(lab, "/volumes")["Volumes"].as_array().unwrap().contains(&volume));

    for change in ["true", "touch /file"] {
        lab.docker("m1", &format!("exec db {change}")).success();
        lab.docker("m1", "commit db child").success();
        assert_eq!(get(lab, "/images/child/json")["Parent"], get(lab, "/images/busybox/json")["Id"]);
    }

    for (name, policy) in [
        ("zero", json!({"Condition": "any", "MaxAttempts": 1, "Window": 0})),
        ("absent", json!({"Condition": "any", "MaxAttempts": 1})),
    ] {
        let task = json!({"ContainerSpec": {"Image": "busybox"}, "RestartPolicy": policy});
        let spec = json!({"Name": name, "TaskTemplate": task, "Mode": {"Replicated": {"Replicas": 0}}});
        request(lab, "POST", "/services/create", &spec);
        assert_eq!(get(lab, &format!("/services/{name}"))["Spec"]["TaskTemplate"]["RestartPolicy"], policy);
    }

    lab.docker("m1", "rm --link db/alias").fails_with(&["removing a link is not supported"]);
}

fn several_platforms_are_saved_and_loaded(lab: &Lab) {
    let curl = format!("curl -sS --unix-socket {}", lab.socket("m1").display());
    let both = format!("platform=linux&platform={OTHER}");
    lab.sh("m1", &format!("tar -c /etc/hosts | docker import --platform {OTHER} - foreign")).success();

    let save = format!("{curl} 'localhost/images/get?names=busybox&names=foreign&{both}'");
    let load = format!(
        "{curl} -H 'Content-Type: application/x-tar' --data-binary @- 'localhost/images/load?{both}'"
    );

    lab.sh("m1", &format!("{save} | {load}")).prints(&["Loaded image: busybox", "Loaded image: foreign"]);
    assert_eq!(request(lab, "GET", &format!("/images/busybox/get?{both}"), &Value::Null).0, 404);
    lab.docker("m1", "rmi foreign").success();
}

fn start_request_selects_the_framing(lab: &Lab) {
    let framed = b"\x01\0\0\0\0\0\0\x01a".as_slice();
    for (has_terminal, tty, expected) in
        [(false, false, framed), (true, false, framed), (false, true, b"a"), (true, true, b"a")]
    {
        let exec = json!({ "Cmd": ["printf", "a"], "AttachStdout": true, "Tty": has_terminal });
        let created: Value =
            serde_json::from_slice(&request(lab, "POST", "/containers/db/exec", &exec).1).unwrap();
        let path = format!("/exec/{}/start", created["Id"].as_str().unwrap());

        let first = request(lab, "POST", &path, &json!({ "Tty": tty }));
        let (status, second) = request(lab, "POST", &path, &json!({ "Tty": tty }));

        assert_eq!(first, (200, expected.to_vec()), "{has_terminal} {tty}");
        assert!(status == 200 && second.ends_with(b"has already run\r\n"), "{status} {second:?}");
    }
}

fn health_tests_of_no_kind_are_refused(lab: &Lab) {
    let container = json!({ "Image": "busybox", "Healthcheck": { "Test": ["curl", "-f"] } });
    let service = json!({ "Name": "unchecked", "TaskTemplate": { "ContainerSpec": container } });
    for (path, body) in [("/containers/create", &container), ("/services/create", &service)] {
        let (status, message) = request(lab, "POST", path, body);

        assert!(status == 400 && String::from_utf8(message).unwrap().contains("CMD-SHELL"), "{path}");
    }
}

fn websocket_reaches_a_task_of_another_node(lab: &Lab) {
    let container = json!({
        "Image": "busybox", "OpenStdin": true, "Command": ["sh", "-c", "while read a; do echo \"<$a>\" >&2; done"],
    });
    let task = json!({ "ContainerSpec": container, "Placement": { "Constraints": ["node.role==worker"] } });
    request(lab, "POST", "/services/create", &json!({ "Name": "echo", "TaskTemplate": task }));
    Service::named(lab, "m1", "echo").wait_until_running(1);
    let mut stream = connect(lab);
    let handshake = "GET /containers/echo.1/attach/ws?stream=1&stdin=1&stderr=1 HTTP/1.1\r\nHost: drover\r\n\
                     Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                     Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";

    stream.write_all(handshake.as_bytes()).unwrap();
    let head = read_until(&mut stream, b"\r\n\r\n");
    // A binary frame of three bytes, whose mask is zero.
    stream.write_all(b"\x82\x83\0\0\0\0hi\n").unwrap();
    let mut frame = [0; 7];
    stream.read_exact(&mut frame).unwrap();

    assert!(head.starts_with("HTTP/1.1 101"), "{head}");
    assert_eq!(&frame, b"\x82\x05<hi>\n");
}
