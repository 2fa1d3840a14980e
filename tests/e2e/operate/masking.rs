//! No name of an object makes a confidential value appear for the role `view` or on the read-only socket.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use serde_json::{Value, json};

use crate::support::{Client, Lab, Service};

/// In base64, it is `ENCODED_MARKER`.
const MARKER: &str = "HIDDEN";
const ENCODED_MARKER: &str = "SElEREVO";
/// Makes streams end, and asks for all details.
const QUERY: &str = "since=1&until=0s&stream=false&one-shot=true&stdout=1&all=1&verbose=1&insertDefaults=1";
/// All requests together can exceed the time limit of one command.
const REQUESTS_PER_COMMAND: usize = 500;

#[test]
fn no_response_has_a_confidential_value_whatever_its_object_is_named() {
    let lab = Lab::start("masking", 1, 0);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let dir = lab.host_dir("m1");
    let document: Value =
        serde_json::from_str(&send(&lab, "GET /drover/openapi.json", &Value::Null)).unwrap();
    let paths = document["paths"].as_object().unwrap();
    let is_word = |word: &&str| word.len() > 1 && word.bytes().all(|byte| byte.is_ascii_lowercase());
    let mut words: BTreeSet<&str> = paths.keys().flat_map(|path| path.split('/')).filter(is_word).collect();
    assert!(words.contains("stats") && words.contains("events"), "{words:?}");
    create_objects(&lab, &words);
    create_stack_and_job(&lab);
    words.extend(["shop", "shop_web", "nightly", "1"]);
    let user = dir.join("viewer").display().to_string();
    lab.drover("m1", &format!("user create viewer --role view --output {user}")).success();
    let readable = paths.iter().filter(|(_, methods)| methods.get("get").is_some());
    let mut targets: BTreeSet<String> =
        readable.flat_map(|(path, _)| words.iter().map(|word| fill_in(path, word))).collect();
    targets.extend(["axeww", "e", "-ef%20e", "-ef"].map(|it| format!("/containers/top/top?ps_args={it}")));

    let address = lab.address("m1");
    for (options, server) in [
        (format!("--unix-socket {}", dir.join("drover-read.sock").display()), "http://localhost".to_owned()),
        (
            format!("--cacert {user}/ca.pem --cert {user}/cert.pem --key {user}/key.pem"),
            format!("https://{address}:2376"),
        ),
    ] {
        let urls = Vec::from_iter(targets.iter().map(|target| format!("url = \"{server}{target}\"\n")));
        let responses: String =
            urls.chunks(REQUESTS_PER_COMMAND).map(|urls| fetch(&lab, &options, urls)).collect();

        assert_eq!(find_leak(&responses), None);
        assert!(responses.contains("PASSWORD=***") && responses.contains("container_label_"));
        assert_eq!(find_server_error(&responses, &server), None, "a response could not be masked");
    }
    for path in [
        "/services/stats",
        "/containers/events/json",
        "/images/get/history",
        "/volumes/json",
        "/configs/top",
        "/services/shop_web",
        "/services/nightly",
    ] {
        assert!(
            find_leak(&send(&lab, &format!("GET {path}"), &Value::Null)).is_some(),
            "{path} has the marker"
        );
    }
}

/// Returns the responses to the lines of a configuration file of curl, each followed by its URL and status.
fn fetch(lab: &Lab, options: &str, urls: &[String]) -> String {
    let [config, output] = ["urls", "responses"].map(|name| lab.host_dir("m1").join(name));
    fs::write(&config, urls.concat()).unwrap();
    let curl =
        format!("curl -sS --noproxy '*' --max-time 60 {options} --write-out '\\n%{{url}} %{{http_code}}\\n'");
    lab.sh("m1", &format!("{curl} --config {} > {}", config.display(), output.display())).success();
    String::from_utf8_lossy(&fs::read(output).unwrap()).into_owned()
}

/// Creates objects of each kind with each name, and with the marker in each confidential field.
fn create_objects(lab: &Lab, names: &BTreeSet<&str>) {
    let context = lab.host_dir("m1").join("context");
    fs::create_dir(&context).unwrap();
    let dockerfile =
        format!("FROM busybox\nARG TOKEN\nENV PASSWORD={MARKER}\nRUN true\nONBUILD ENV A={MARKER}\n");
    fs::write(context.join("Dockerfile"), dockerfile).unwrap();
    lab.drover("m1", &format!("build -q -t image --build-arg TOKEN={MARKER} {}", context.display()))
        .success();
    let env = json!([format!("PASSWORD={MARKER}")]);
    let labels = json!({"traefik.http.middlewares.a.basicauth.users": MARKER, "shown": "yes"});
    let options = json!({"type": "cifs", "device": "//nas.test/share", "o": format!("password={MARKER}")});
    let mount =
        json!({"Type": "volume", "Target": "/data", "VolumeOptions": {"DriverConfig": {"Options": options}}});
    for name in names {
        let container = json!({"Image": "image", "Env": env, "Labels": labels, "Mounts": [mount]});
        // Its task stays pending.
        let task = json!({"ContainerSpec": container, "Placement": {"Constraints": ["node.id==none"]}});
        send(lab, "POST /services/create", &json!({"Name": name, "Labels": labels, "TaskTemplate": task}));
        for kind in ["configs", "secrets"] {
            send(
                lab,
                &format!("POST /{kind}/create"),
                &json!({"Name": name, "Labels": labels, "Data": ENCODED_MARKER}),
            );
        }
        send(lab, "POST /networks/create", &json!({"Name": name, "Driver": "overlay", "Labels": labels}));
        send(lab, "POST /volumes/create", &json!({"Name": name, "DriverOpts": options, "Labels": labels}));
        send(lab, &format!("POST /images/image/tag?repo={name}"), &Value::Null);
        let container = json!({"Image": "image", "Env": env, "Labels": labels, "Cmd": ["sleep", "999"]});
        send(lab, &format!("POST /containers/create?name={name}"), &container);
    }
    lab.drover("m1", "start top").success();
    lab.drover("m1", "service update --detach --no-resolve-image --force stats").success();
    Service::create(lab, "m1", "with-task", &format!("--env PASSWORD={MARKER} busybox sleep 999"))
        .wait_until_running(1);
}

/// Creates an option set, a stack with two releases and request headers, and a scheduled job with a run.
fn create_stack_and_job(lab: &Lab) {
    lab.drover("m1", &format!("route options set shop request_headers=X-Token:{MARKER}")).success();
    let file = lab.host_dir("m1").join("context/compose.yaml");
    for version in 1..=2 {
        let value = format!("{MARKER}{version}");
        let route =
            json!({"url": "http://shop.test", "port": 8080, "request_headers": [format!("X-Key: {value}")]});
        let deploy = json!({"replicas": 0, "update_config": {"monitor": "100ms"}});
        let web = json!({"image": "drover/whoami", "environment": {"PASSWORD": value}, "routes": [route], "deploy": deploy});
        fs::write(&file, json!({"services": {"web": web}}).to_string()).unwrap();
        lab.drover("m1", &format!("stack deploy --detach=false -c {} shop", file.display())).success();
    }
    let job = format!("--name nightly --schedule @yearly --env PASSWORD={MARKER} busybox true");
    lab.drover("m1", &format!("service create --detach --no-resolve-image {job}")).success();
    lab.drover("m1", "service run nightly").success();
}

/// Sends a request with full access, and returns the body of its successful response.
fn send(lab: &Lab, request: &str, body: &Value) -> String {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let mut stream = UnixStream::connect(lab.socket("m1")).unwrap();
    let length = body.len();
    write!(
        stream,
        "{request} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.0 20"), "{request}: {response}");
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// Returns the target of a request with the name in place of each parameter.
fn fill_in(path: &str, name: &str) -> String {
    let segments: Vec<&str> =
        path.split('/').map(|part| if part.starts_with('{') { name } else { part }).collect();
    format!("{}?{QUERY}", segments.join("/"))
}

/// Returns the text around a marker. A short response is followed by its URL.
fn find_leak(responses: &str) -> Option<String> {
    let start = [MARKER, ENCODED_MARKER, "SWMTKN-1-"].iter().find_map(|marker| responses.find(marker))?;
    Some(responses[responses.floor_char_boundary(start.saturating_sub(200))..].chars().take(2000).collect())
}

/// Returns the end of the first response with the status 500, and its URL.
fn find_server_error(responses: &str, server: &str) -> Option<String> {
    let lines: Vec<&str> = responses.lines().filter(|line| !line.is_empty()).collect();
    let index = lines.iter().position(|line| line.starts_with(server) && line.ends_with(" 500"))?;
    Some(lines[index.saturating_sub(1)..=index].join("\n"))
}

#[test]
fn value_of_a_metric_is_not_taken_for_a_status() {
    let find = |responses| find_server_error(responses, "http://localhost");

    assert_eq!(find("drover_raft_applied_index 500\n\nhttp://localhost/metrics 200\n"), None);
    assert_eq!(find("cause\n\nhttp://localhost/info 500\n").unwrap(), "cause\nhttp://localhost/info 500");
}
