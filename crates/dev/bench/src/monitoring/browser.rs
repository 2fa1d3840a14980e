//! Chromium, driven through chromedriver (WebDriver).

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use super::super::net::processes::BackgroundProcess;
use xtask::demo::wait_for;
use xtask::http::{Body, Connection};

const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 9517);
const TIMEOUT: Duration = Duration::from_secs(120);

/// Scales a service up and down, and returns the milliseconds from each request until the page shows its effect.
const TIME_CHANGES: &str = r##"
    const [name, count, done] = arguments;
    (async () => {
        location.hash = "#/services";
        const row = () => [...document.querySelectorAll("tr")].find((row) => row.innerText.trim().startsWith(name));
        const shows = (text) => new Promise((resolve) => {
            const check = () => row()?.innerText.includes(text) && (observer.disconnect(), resolve());
            const observer = new MutationObserver(check);
            observer.observe(document.body, { childList: true, subtree: true, characterData: true });
            check();
        });
        await shows("0/1");
        const times = [];
        for (let change = 0; change < count; change += 1) {
            const service = await (await fetch(`../services/${name}`)).json();
            const replicas = change % 2 === 0 ? 2 : 1;
            service.Spec.Mode.Replicated.Replicas = replicas;
            const body = JSON.stringify(service.Spec);
            const headers = { "Content-Type": "application/json" };
            const began = performance.now();
            fetch(`../services/${name}/update?version=${service.Version.Index}`, { method: "POST", headers, body });
            await shows(`0/${replicas}`);
            times.push(performance.now() - began);
            await new Promise((resolve) => setTimeout(resolve, 150));
        }
        return times;
    })().then(done, (error) => done(String(error)));
"##;

/// A browser without a window.
pub struct Browser {
    session: String,
    _driver: BackgroundProcess,
}

impl Browser {
    /// Opens a page.
    pub fn open(url: &str) -> Result<Self> {
        let port = format!("--port={}", ADDRESS.port());
        let driver = BackgroundProcess::start(Command::new("chromedriver").arg(port))?;
        let args = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"];
        let options = json!({ "browserName": "chrome", "goog:chromeOptions": { "args": args } });
        let capabilities = json!({ "capabilities": { "alwaysMatch": options } });
        let (session, _) =
            wait_for("chromedriver answers", TIMEOUT, || Ok(send("/session", &capabilities).ok()))?;
        let id = session["sessionId"].as_str().context("chromedriver starts no browser")?;
        let browser = Self { session: format!("/session/{id}"), _driver: driver };
        browser.command("/timeouts", &json!({ "script": TIMEOUT.as_millis() as u64 }))?;
        browser.command("/url", &json!({ "url": url }))?;
        Ok(browser)
    }

    fn command(&self, path: &str, body: &Value) -> Result<Value> {
        send(&format!("{}{path}", self.session), body)
    }

    /// Waits until the page contains a text.
    pub fn wait_for(&self, text: &str) -> Result<()> {
        let script = json!({ "script": "return document.body.innerText", "args": [] });
        wait_for(&format!("the page shows {text:?}"), TIMEOUT, || {
            let shown = self.command("/execute/sync", &script)?;
            Ok(shown.as_str().is_some_and(|shown| shown.contains(text)).then_some(()))
        })
        .map(drop)
    }

    /// Changes a service many times, and returns the milliseconds until each change is visible.
    pub fn time_changes(&self, service: &str, count: u32) -> Result<Vec<f64>> {
        let script = json!({ "script": TIME_CHANGES, "args": [service, count] });
        let times = self.command("/execute/async", &script)?;
        let Value::Array(times) = times else { bail!("the page reports {times}") };
        Ok(times.iter().filter_map(Value::as_f64).collect())
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let closed = Connection::connect_tcp(ADDRESS, TIMEOUT)
            .and_then(|mut connection| connection.request("DELETE", &self.session, &Body::Empty));
        if let Err(error) = closed {
            eprintln!("error: close the browser: {error}");
        }
    }
}

fn send(path: &str, body: &Value) -> Result<Value> {
    let mut connection = Connection::connect_tcp(ADDRESS, TIMEOUT)?;
    let response = connection.request("POST", path, &Body::Json(&body.to_string()))?;
    let mut answer: Value =
        serde_json::from_slice(&response.body).context("read what chromedriver answers")?;
    match response.status {
        200 => Ok(answer["value"].take()),
        _ => bail!("chromedriver: {}", answer["value"]["message"]),
    }
}
