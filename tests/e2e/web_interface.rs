//! The web interface in Chromium: deploy, scale, a failed node, logs, a terminal, and the past.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;

use serde_json::json;

use crate::support::{BackgroundProcess, Browser, Client, Lab, Service, eventually};

/// Prints lines with markup, and each fifth one to standard error.
const LOGGER: &str = "'i=0; while true; do i=$((i+1)); echo \"<b>request</b> $i\"; [ $((i%5)) = 0 ] && echo \"Failure $i\" >&2; sleep 0.2; done'";

/// Runs `drover ui`, and returns its link.
fn forward(lab: &Lab, socket: &Path, output: &Path) -> (BackgroundProcess, String) {
    let mut command = lab.client(socket);
    let process =
        BackgroundProcess::start_redirected(command.arg("ui").stdout(File::create(output).unwrap()));
    let link = || {
        let text = std::fs::read_to_string(output).unwrap();
        text.lines().next().map(str::to_owned).ok_or_else(|| "no link".to_owned())
    };
    (process, eventually(20, "drover ui prints a link", link).0)
}

#[test]
fn cluster_is_operated_from_a_browser() {
    let lab = Lab::start("web-ui", 1, 2);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    Service::create(&lab, "m1", "logger", &format!("--replicas 3 busybox sh -c {LOGGER}"))
        .wait_until_running(3);
    let dir = tempfile::tempdir().unwrap();
    let (_ui, link) = forward(&lab, &lab.socket("m1"), &dir.path().join("link"));
    let browser = Browser::start();
    browser.open(&link);

    deploy_and_scale(&browser);
    search_the_log(&browser);
    use_the_terminal(&browser);
    preview_a_drain(&browser);
    lose_a_node(&lab, &browser);
    look_at_the_past(&browser);
    use_a_phone(&browser);
    reload_and_visit_another_port(&browser, &link);
    look_without_permission_to_change(&lab, &browser, dir.path());
}

fn deploy_and_scale(browser: &Browser) {
    let serving = |count: &str| {
        let condition = format!("{count} replicas serve");
        browser.wait_for("[data-phase=serving] strong", &condition, |text| text == count);
    };
    browser.wait_for_text("3 nodes · 1 service");
    browser.click("Services");
    browser.click("Deploy a service");
    browser.type_into("input[name=name]", "web");
    browser.type_into("input[name=image]", "drover/whoami");
    browser.type_into("input[name=target]", "8080");
    browser.wait_for(".preview", "names a node", |text| text.contains("1 task on "));
    browser.save_screenshot("deploy");
    browser.click("Deploy");
    serving("1");

    browser.click("Scale");
    browser.type_into("input[name=replicas]", "\u{e000}\u{e003}6");
    browser.wait_for(".preview", "shows six tasks", |text| text.matches("2 tasks on ").count() == 3);
    browser.save_screenshot("scale");
    browser.run("document.querySelector('dialog form').requestSubmit()", &[]);
    serving("6");
    browser.save_screenshot("service");
}

fn search_the_log(browser: &Browser) {
    browser.click("Services");
    browser.click("logger");
    browser.click("Log");
    browser.wait_for(".log", "shows markup as text", |text| text.contains("<b>request</b>"));
    browser.type_into("input[name=search]", "failure");
    browser.wait_for(".log", "has only lines that match, of all replicas", |text| {
        ["logger.1", "logger.2", "logger.3"].iter().all(|replica| text.contains(replica))
            && !text.contains("request")
    });
    browser.save_screenshot("log");
    assert_eq!(browser.run("return document.querySelectorAll('.log b').length", &[]), json!(0));
}

fn use_the_terminal(browser: &Browser) {
    let open = |task| {
        browser.click("Replicas");
        browser.click(task);
        browser.click("Terminal");
    };
    // Each is on another node.
    for task in ["logger.1", "logger.2", "logger.3"] {
        open(task);
        browser.wait_for(".terminal", "has a prompt", |text| text.contains('#'));
        browser.type_into(".terminal", "echo result-$((6*7))\n");
        browser.wait_for(".terminal", "has the output", |text| text.contains("result-42"));
        browser.save_screenshot("terminal");
        browser.click("Close");
        browser.click("Service");
    }
    browser.click("Services");
    browser.click("web");
    for task in ["web.1", "web.2", "web.3"] {
        open(task);
        browser.wait_for(".terminal", "explains that there is no shell", |text| {
            text.contains("executable file not found")
        });
        browser.click("Close");
        browser.click("Service");
    }
}

fn preview_a_drain(browser: &Browser) {
    browser.click("Cluster");
    browser.click("w1");
    browser.click("Drain");
    browser.wait_for(".preview", "has the other nodes", |text| {
        text.contains("web: ") && text.contains(" tasks on w2") && !text.contains("on w1")
    });
    browser.save_screenshot("drain");
    browser.click("Cancel");
}

fn lose_a_node(lab: &Lab, browser: &Browser) {
    browser.click("Cluster");
    lab.run_lab("kill", &["w2"]).success();
    browser.wait_for("[data-node=w2]", "is down without tasks", |text| {
        text.contains("down") && text.contains("no tasks")
    });
    browser.wait_for_text("9 of 9 tasks running");
    browser.save_screenshot("cluster");
}

fn look_at_the_past(browser: &Browser) {
    browser.click("Replay the last hour");
    let moved = "const range = document.querySelector('input[type=range]');
        if (!range) return false;
        range.value = Number(range.min) + 1000;
        range.dispatchEvent(new Event('input'));
        return range.min !== range.max";
    let move_back = || match browser.run(moved, &[]).as_bool() {
        Some(true) => Ok(()),
        _ => Err("no history".to_owned()),
    };
    eventually(10, "the history is loaded", move_back);
    browser.wait_for("[data-node=w2]", "was up", |text| !text.contains("down"));
    browser.save_screenshot("replay");
    browser.click("Back to now");
    browser.wait_for("[data-node=w2]", "is down", |text| text.contains("down"));
}

fn use_a_phone(browser: &Browser) {
    browser.resize(400, 800);
    for page in ["Services", "Cluster"] {
        browser.click(page);
        let fits = "return document.documentElement.scrollWidth <= window.innerWidth";
        assert_eq!(browser.run(fits, &[]), json!(true), "{page} is too wide");
        browser.save_screenshot(&format!("phone-{}", page.to_lowercase()));
    }
    browser.resize(1280, 800);
}

fn reload_and_visit_another_port(browser: &Browser, link: &str) {
    browser.click("Services");
    let page = browser.run("return location.href", &[]);
    browser.open("about:blank");
    browser.open(page.as_str().unwrap());
    browser.wait_for_text("logger");
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", other.local_addr().unwrap());
    let (sender, requests) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        // Browsers also open connections that they do not use.
        for mut client in other.incoming().flatten() {
            let sender = sender.clone();
            std::thread::spawn(move || {
                let lines = BufReader::new(&client).lines().map_while(Result::ok);
                let _ended = sender.send(lines.take_while(|line| !line.is_empty()).collect::<String>());
                let _closed =
                    client.write_all(b"HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\nanother server");
            });
        }
    });

    browser.run("location.href = arguments[0]", &[url.into()]);

    browser.wait_for_text("another server");
    let (received, secret) = (requests.try_iter().collect::<String>(), link.split('/').nth(3).unwrap());
    assert!(received.contains("GET / ") && !received.contains(secret), "{received}");
    assert!(!received.to_lowercase().contains("cookie"), "{received}");
}

fn look_without_permission_to_change(lab: &Lab, browser: &Browser, dir: &Path) {
    let socket = lab.host_dir("m1").join("drover-read.sock");
    let (_ui, link) = forward(lab, &socket, &dir.join("read-only"));
    browser.open(&link);
    browser.click("Services");
    browser.click("web");
    browser.wait_for_text("serving");
    let buttons = "return [...document.querySelectorAll('button')].map(button => button.innerText).join()";
    assert_eq!(browser.run(buttons, &[]), json!(""));
}

#[test]
fn interface_survives_the_loss_of_a_manager() {
    let lab = Lab::start("web-ui-managers", 3, 1);
    let dir = tempfile::tempdir().unwrap();
    let certificates = dir.path().join("me").display().to_string();
    lab.drover("m1", &format!("user create me --role view --output {certificates}")).success();
    let address = lab.address("m2");
    let output = dir.path().join("link");
    let script = format!(
        "DROVER_HOST=tcp://{address}:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH={certificates} \
         exec drover ui --port 4000 > {}",
        output.display()
    );
    let _ui = BackgroundProcess::start(lab.command_on("w1", &["sh", "-c", &script]));
    let link = eventually(20, "there is a link", || {
        let text = std::fs::read_to_string(&output).unwrap_or_default();
        text.lines().next().map(str::to_owned).ok_or_else(|| "none".to_owned())
    });
    let get = |url: &str| lab.sh("w1", &format!("curl -sS -m 10 -f '{url}'"));
    get(&link.0).prints(&["<title>Drover</title>"]);

    lab.run_lab("kill", &["m2"]).success();

    eventually(60, "another manager answers", || {
        let nodes = get(&link.0.replace("/ui/", "/nodes")).into_result()?;
        if nodes.contains("\"down\"") { Ok(()) } else { Err(nodes) }
    });
    lab.sh("w1", "curl -sS -f http://127.0.0.1:4000/nodes").fails_with(&["403"]);
}
