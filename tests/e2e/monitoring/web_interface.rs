//! The web interface in Chromium: the overview, navigation, nodes, accessibility, and the loss of managers.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use crate::support::{BackgroundProcess, Browser, Lab, Service, drover, eventually};

#[test]
fn cluster_is_operated_from_a_browser() {
    let lab = Lab::start_for_faults("web-ui", 1, 2);
    let (_ui, link) = lab.open_ui(&lab.socket("m1"));
    let browser = Browser::start();
    browser.open(&link);
    shows(&browser, ".verdict", "No problems");
    browser.audit("overview-empty");
    let flags = "--replicas 3 --label com.docker.stack.namespace=shop drover/whoami";
    Service::create(&lab, "m1", "web", flags).wait_until_running(3);

    find_a_node(&browser);
    drain_and_activate(&browser);
    set_a_label_and_the_name(&browser);
    lose_a_node(&lab, &browser);
    look_at_the_past(&browser);
    audit_all_sections(&browser);
    remove_nodes(&browser);
    reload_and_visit_another_port(&browser, &link);
    look_without_permission_to_change(&lab, &browser);
}

#[track_caller]
fn shows(browser: &Browser, css: &str, expected: &str) -> String {
    browser.wait_for(css, &format!("contains {expected:?}"), |text| text.contains(expected))
}

fn count(browser: &Browser, css: &str) -> u64 {
    browser.run("return document.querySelectorAll(arguments[0]).length", &[css.into()]).as_u64().unwrap()
}

fn find_a_node(browser: &Browser) {
    const CONTROL_K: &str = "\u{e009}k";
    browser.type_into("body", CONTROL_K);
    browser.audit("search");
    browser.type_into("input[name=find]", "w1\n");
    shows(browser, ".facts", " free of ");
    assert_eq!(browser.run("return location.hash", &[]), "#/nodes/w1");
    assert!(browser.run("return document.title", &[]).as_str().unwrap().ends_with("w1 · Nodes · Drover"));
    browser.audit("node");
}

fn drain_and_activate(browser: &Browser) {
    browser.click("Drain");
    shows(browser, ".preview", "service web moves");
    shows(browser, "dialog .command", "drover node drain w1");
    browser.audit("drain");
    browser.click("Drain");
    shows(browser, ".title", "drain");
    browser.click("Activate");
    browser.click("Activate");
    shows(browser, ".actions", "Drain");
}

fn set_a_label_and_the_name(browser: &Browser) {
    let update = |button, field, text| {
        browser.click(button);
        browser.type_into(field, text);
        browser.click("Update");
        browser.wait_for("dialog", "is closed", str::is_empty);
    };
    update("Change labels", "[name=name]", "ssd");
    shows(browser, ".facts", "ssd=");
    update("Change labels", "[name=remove]", " ");
    browser.wait_for(".facts", "has no label", |text| !text.contains("ssd="));
    browser.go("");
    update("Set the cluster name", "[name=name]", "staging");
    shows(browser, ".brand", "staging");
    shows(browser, "title", "staging");
}

fn lose_a_node(lab: &Lab, browser: &Browser) {
    lab.run_lab("kill", &["w2"]).success();
    browser.go("");
    shows(browser, "[data-problem^=node-down]", "w2");
    shows(browser, ".figures", "3 of 3");
    browser.type_into("[data-problem^=node-down] [data-action]", " ");
    shows(browser, "dialog", "drover why silence");
    browser.click("Silence");
    shows(browser, ".problem.silenced", "w2");
    browser.click("End the silence");
    browser.click("End the silence");
    browser.click("Nodes");
    assert!(shows(browser, "[data-node=w2]", "no tasks").contains("down"));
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
    eventually("the history is loaded", move_back);
    browser.wait_for("[data-node=w2]", "was up", |text| !text.contains("down"));
    browser.save_screenshot("replay");
    browser.click("Back to now");
    browser.wait_for("[data-node=w2]", "is down", |text| text.contains("down"));
}

fn audit_all_sections(browser: &Browser) {
    let paths =
        browser.run("return [...document.querySelectorAll('#header nav a')].map(a => a.hash.slice(2))", &[]);
    let paths: Vec<String> = serde_json::from_value(paths).unwrap();
    assert!(paths.len() >= 10, "{paths:?}");
    for path in &paths {
        browser.go(path);
        browser.audit(if path.is_empty() { "overview" } else { path });
    }
}

fn remove_nodes(browser: &Browser) {
    let remove = |page| {
        browser.go(page);
        browser.click("Remove");
        browser.click("Remove");
    };
    remove("nodes/w1");
    assert!(!shows(browser, "dialog .notice", "is not down").contains("rpc error"));
    browser.click("Cancel");
    remove("nodes/w2");
    shows(browser, ".summary", "2 nodes");
}

fn reload_and_visit_another_port(browser: &Browser, link: &str) {
    browser.type_into("input[name=filter]", "worker");
    let page = browser.run("return location.href", &[]);
    browser.open(page.as_str().unwrap());
    assert!(!shows(browser, ".nodes", "w1").contains("m1"));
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

fn look_without_permission_to_change(lab: &Lab, browser: &Browser) {
    let (_ui, link) = lab.open_ui(&lab.host_dir("m1").join("drover-read.sock"));
    browser.open(&link);
    for (page, title) in [("nodes/w1", "w1"), ("services/web", "web")] {
        browser.go(page);
        shows(browser, "h1", title);
        assert_eq!(count(browser, "[data-action]"), 0, "{page}");
    }
}

/// Runs `drover ui` as a new user, and returns its link.
fn open_ui_over_tls(lab: &Lab, host: &str, dir: &Path) -> (BackgroundProcess, String) {
    let (certificates, output) = (dir.join("me"), dir.join("link"));
    lab.drover(host, &format!("user create me --role admin --output {}", certificates.display())).success();
    let process = BackgroundProcess::start_redirected(
        Command::new(drover())
            .args(["-H", &format!("tcp://{}:2376", lab.address(host)), "ui"])
            .env("DOCKER_TLS_VERIFY", "1")
            .env("DOCKER_CERT_PATH", certificates)
            .stdout(std::fs::File::create(&output).unwrap()),
    );
    let link = || {
        let text = std::fs::read_to_string(&output).unwrap();
        text.lines().next().map(str::to_owned).ok_or_else(|| "none".to_owned())
    };
    (process, eventually("there is a link", link).0)
}

/// Waits until the page is live on another manager than this one, and returns its name.
fn live_manager_except(browser: &Browser, lost: &str) -> String {
    let find = || {
        let header = browser.run("return document.querySelector('header').innerText", &[]);
        let header = header.as_str().unwrap();
        let manager = header.lines().find_map(|line| line.strip_prefix("Manager "));
        manager
            .filter(|name| *name != lost && header.ends_with("live"))
            .map(str::to_owned)
            .ok_or(header.to_owned())
    };
    let (manager, time) = eventually("another manager answers", find);
    println!("live on {manager} after {time:.1?}");
    manager
}

#[test]
fn interface_survives_the_loss_of_a_manager() {
    let lab = Lab::start_for_faults("web-ui-managers", 3, 0);
    let dir = tempfile::tempdir().unwrap();
    let (_ui, link) = open_ui_over_tls(&lab, "m1", dir.path());
    let browser = Browser::start();
    browser.open(&link);
    shows(&browser, ".session", "User me (admin)");

    // A paused host closes no connection, like one without power.
    lab.run_lab("pause", &["m1"]).success();
    let second = live_manager_except(&browser, "m1");
    lab.run_lab("resume", &["m1"]).success();
    shows(&browser, ".verdict", "No problems");
    lab.run_lab("partition", &[&second]).success();
    let third = live_manager_except(&browser, &second);
    lab.run_lab("kill", &[&third]).success();

    shows(&browser, ".banner", "No quorum");
    shows(&browser, "[data-problem^=quorum-lost]", "Remedy");
}

#[test]
fn old_state_is_never_shown_as_live() {
    let lab = Lab::start_for_faults("web-ui-stale", 2, 0);
    let (_ui, link) = lab.open_ui(&lab.socket("m1"));
    let browser = Browser::start();
    browser.open(&link);

    for (host, reason) in [("m2", "No quorum: m2"), ("m1", "Disconnected")] {
        shows(&browser, ".connection", "live");
        browser.go("nodes/m1");
        browser.click("Pause");
        shows(&browser, "dialog .primary:enabled", "Pause");

        lab.run_lab("pause", &[host]).success();

        let paused_at = std::time::Instant::now();
        assert!(shows(&browser, ".banner", reason).contains("This is the state of"));
        println!("{reason} after {:.1?}", paused_at.elapsed());
        assert_eq!(count(&browser, ":is([data-action], dialog .primary):enabled"), 0);
        browser.click("Cancel");
        browser.go("");
        assert_eq!(count(&browser, ".stale .verdict:not(.good)"), 1);
        browser.save_screenshot(&format!("without-{host}"));
        lab.run_lab("resume", &[host]).success();
    }
    shows(&browser, ".verdict", "No problems");
}
