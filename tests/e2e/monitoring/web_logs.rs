//! Logs and the terminal of the web interface, in Chromium.

use serde_json::json;

use crate::support::{Browser, Client, Lab, Service, eventually};

const IN_STACK: &str = "--label com.docker.stack.namespace=shop";
/// The numbers are written at once, so that many lines have the same time.
const OUTPUT: &str = r#"printf "\033[32mINFO\033[0m server <b>up</b>\n"; seq 1001 3500; sleep 999"#;

#[test]
fn logs_are_explored_and_a_terminal_is_used_in_a_browser() {
    let lab = Lab::start("web-logs", 1, 1);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    let create = |name, flags: &str| {
        let flags = format!("{IN_STACK} --constraint node.role==worker {flags}");
        Service::create(&lab, "m1", name, &flags).wait_until_running(1).0.first().unwrap().id.clone()
    };
    let task = create("app", &format!("busybox sh -c '{OUTPUT}'"));
    create("console", "--tty busybox sh -c 'echo info server too; sleep 999'");
    let without_shell = create("web", "drover/whoami");
    search_on_the_command_line(Client { lab: &lab, host: "m1", program: "drover" });
    let (_ui, link) = lab.open_ui(&lab.socket("m1"));
    let browser = Browser::start();
    browser.open(&link);

    follow_more_logs_than_a_browser_has_connections(&browser);
    page_back(&browser);
    search_and_show_context(&browser);
    download(&browser);
    use_the_terminal(&browser, &task);
    browser.go(&format!("tasks/{without_shell}"));
    browser.click("Terminal");
    wait_for(&browser, ".terminal", "executable file not found");
    browser.click("Close");
    follow_across_failures(&lab, &browser, &task);
}

#[track_caller]
fn wait_for(browser: &Browser, css: &str, expected: &str) {
    browser.wait_for(css, &format!("has {expected:?}"), |text| text.contains(expected));
}

/// Waits until the log has exactly these numbers.
#[track_caller]
fn wait_for_numbers(browser: &Browser, first: u32, last: u32) {
    browser.wait_for(".log", &format!("has {first} to {last}"), |text| {
        text.lines().filter_map(|line| line.parse::<u32>().ok()).eq(first..=last)
    });
}

fn search_on_the_command_line(drover: Client<'_>) {
    drover.wait_for_output("service logs --tail 1 app", "| 3500");

    let found = drover.run("service logs --raw --grep 'info server' app").success();

    assert_eq!(found, "\x1b[32mINFO\x1b[0m server <b>up</b>");
    assert_eq!(drover.run("service logs --until 1h app").success(), "");
    assert_eq!(drover.run("service logs --raw --until 2200-01-01 --grep 200 --tail 1 app").success(), "3200");
    drover.run("service logs --follow --until 1h app").fails_with(&["--until"]);
}

/// All tabs share six connections. These logs stay open during the further steps.
fn follow_more_logs_than_a_browser_has_connections(browser: &Browser) {
    let script =
        "return import(new URL('logs/log_stream.js', document.baseURI)).then(async ({ readLog }) => {
        window.logs = [];
        while (logs.length < 7) logs.push(await readLog('/services/app/logs', { follow: '1', tail: '1' }));
        return (await logs[6].next()).done })";
    assert_eq!(browser.run(script, &[]), false);
}

fn page_back(browser: &Browser) {
    browser.go("services/app/logs");
    wait_for_numbers(browser, 2501, 3500);
    for (first, last) in [(1501, 2500), (1001, 1500)] {
        browser.click("Older lines");
        wait_for_numbers(browser, first, last);
    }
}

fn search_and_show_context(browser: &Browser) {
    browser.type_into("input[name=search]", "2222");
    wait_for_numbers(browser, 2222, 2222);
    browser.run("document.querySelector('.log a').click()", &[]);
    wait_for_numbers(browser, 2122, 2322);
    browser.go("services/app/logs?q=absent");
    wait_for(browser, ".log", "No line matches");
    browser.go("stacks/shop/logs?q=o+server");
    wait_for(browser, ".log", "console.1\ninfo server too");
    wait_for(browser, ".log", "app.1\nINFO server <b>up</b>");
    wait_for(browser, ".log .hue-2", "INF");
    browser.audit("log");
}

fn download(browser: &Browser) {
    browser.go("services/app/logs");
    let intercept = "URL.createObjectURL = blob => window.file = blob;
        HTMLAnchorElement.prototype.click = () => {}";
    browser.run(intercept, &[]);

    // Chromium cancels requests when other tests change an address of the host.
    let (file, _) = eventually("the log is saved", || {
        browser.click("Download");
        browser
            .run("return window.file?.text()", &[])
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| "no file".to_owned())
    });

    let lines: Vec<&str> = file.lines().collect();
    assert_eq!(lines.len(), 2501);
    assert!(lines[0].ends_with("Z app.1 INFO server <b>up</b>"), "{}", lines[0]);
}

fn use_the_terminal(browser: &Browser, task: &str) {
    let type_text = |text| browser.type_into(".terminal textarea", text);
    browser.go(&format!("tasks/{task}"));
    browser.click("Terminal");
    wait_for(browser, ".terminal", "#");

    type_text("seq 100; read x; echo \"<$x>\"\n");
    wait_for(browser, ".terminal", &(1..=100).map(|number| format!("\n{number}")).collect::<String>());
    type_text("a");
    for text in ["ㅎ", "하", "한그"] {
        browser.devtools(
            "Input.imeSetComposition",
            &json!({ "text": text, "selectionStart": 1, "selectionEnd": 1 }),
        );
    }
    browser.devtools("Input.insertText", &json!({ "text": "한글" }));
    type_text("b\n");
    wait_for(browser, ".terminal", "<a한글b>");
    browser.audit("terminal");

    type_text("stty -echo; echo $((6*7))nd; wc -c\n");
    wait_for(browser, ".terminal", "42nd");
    let paste = "const clipboardData = new DataTransfer();
        clipboardData.setData('text', '123456789\\n'.repeat(20000));
        document.querySelector('.terminal').dispatchEvent(new ClipboardEvent('paste', { clipboardData }))";
    browser.run(paste, &[]);
    // Ctrl+D, and then Ctrl+Shift+X.
    type_text("\u{e009}d");
    wait_for(browser, ".terminal", "200000");
    type_text("\u{e009}\u{e008}x");
    browser.wait_for("dialog", "is closed", str::is_empty);
}

fn follow_across_failures(lab: &Lab, browser: &Browser, task: &str) {
    browser.go("services/app/logs?q=3500");
    wait_for_numbers(browser, 3500, 3500);

    lab.run_lab("kill", &["--daemon", "m1"]).success();
    wait_for(browser, ".log-bar", "interrupted");
    lab.sh("w1", &format!("drover exec $(drover ps -qf name={task}) sh -c 'echo after 3500 > /proc/1/fd/1'"))
        .success();
    lab.run_lab("start", &["m1"]).success();

    wait_for(browser, ".log", "after 3500");
    wait_for_numbers(browser, 3500, 3500);
}
