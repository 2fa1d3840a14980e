//! Chromium, driven through chromedriver.

mod audit;

use std::net::TcpListener;
use std::process::Command;

use fantoccini::wd::Capabilities;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::background_process::BackgroundProcess;
use super::directories::logs_dir;
use super::wait::eventually;

/// A browser without a window.
pub struct Browser {
    runtime: Runtime,
    client: Client,
    driver_url: String,
    _driver: BackgroundProcess,
}

impl Browser {
    pub fn start() -> Self {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let mut driver = Command::new("/usr/bin/python3");
        driver.args([
            "-c",
            include_str!("browser/without_netlink.py"),
            "chromedriver",
            &format!("--port={port}"),
        ]);
        let driver = BackgroundProcess::start(driver);
        let runtime = Runtime::new().unwrap();
        let args = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"];
        let options = json!({
            "goog:chromeOptions": { "args": args },
            "goog:loggingPrefs": { "browser": "ALL" },
            // On a loaded machine, a script on a page of logs can exceed the default of 30 s.
            "timeouts": { "script": 240_000 },
        });
        let Value::Object(capabilities) = options else { panic!("an object") };
        let url = format!("http://127.0.0.1:{port}");
        let connect = || {
            let capabilities: Capabilities = capabilities.clone();
            let mut builder = ClientBuilder::new(HttpConnector::new());
            let session = builder.capabilities(capabilities).connect(&url);
            runtime.block_on(session).map_err(|error| error.to_string())
        };
        let client = eventually("chromedriver starts a browser", connect).0;
        let browser = Self { runtime, client, driver_url: url, _driver: driver };
        browser.resize(1280, 800);
        browser
    }

    pub fn resize(&self, width: u32, height: u32) {
        self.runtime.block_on(self.client.set_window_size(width, height)).unwrap();
    }

    /// Loads any page anew, with its assets.
    pub fn load(&self, url: &str) {
        for url in ["about:blank", url] {
            self.runtime.block_on(self.client.goto(url)).unwrap();
        }
    }

    /// Loads the interface anew, and waits until its scripts run.
    #[track_caller]
    pub fn open(&self, url: &str) {
        self.load(url);
        self.wait_for("#header:has(nav)", "is shown", |text| !text.is_empty());
    }

    /// Shows another page of the interface, such as `services/web`.
    pub fn go(&self, page: &str) {
        let script = "if (location.hash === arguments[0]) return;
            location.hash = arguments[0];
            return new Promise(done => addEventListener('hashchange', () => requestAnimationFrame(done), { once: true }))";
        self.run(script, &[format!("#/{page}").into()]);
    }

    /// Runs a script, and returns its result.
    pub fn run(&self, script: &str, args: &[Value]) -> Value {
        self.runtime.block_on(self.client.execute(script, args.to_vec())).unwrap()
    }

    /// Types text into an element as soon as there is one, as a user does.
    #[track_caller]
    pub fn type_into(&self, css: &str, text: &str) {
        let typing = async {
            let element = self.client.wait().for_element(Locator::Css(css)).await?;
            element.send_keys(text).await
        };
        self.runtime.block_on(typing).unwrap_or_else(|error| panic!("type into {css}: {error}"));
    }

    /// Activates the first link or enabled button with this text; in the dialog, if one is open.
    #[track_caller]
    pub fn click(&self, text: &str) {
        let path = format!(
            "(//a|//button)[normalize-space()='{text}'][not(@disabled)][ancestor::dialog or not(//dialog)]"
        );
        let click = || {
            let clicking = async { self.client.find(Locator::XPath(&path)).await?.click().await };
            self.runtime.block_on(clicking).map_err(|error| error.to_string())
        };
        eventually(&format!("{text:?} can be clicked"), click);
    }

    /// Waits until an element has a text that satisfies a predicate, and returns it.
    #[track_caller]
    pub fn wait_for(&self, css: &str, condition: &str, predicate: impl Fn(&str) -> bool) -> String {
        let read = || {
            let script = "return document.querySelector(arguments[0])?.innerText ?? ''";
            let text = self.run(script, &[css.into()]).as_str().unwrap_or_default().to_owned();
            let notice = || self.run(script, &[".notice".into()]);
            if predicate(&text) { Ok(text) } else { Err(format!("{text}; notice: {}", notice())) }
        };
        eventually(&format!("{css}: {condition}"), read).0
    }

    /// Waits until the page contains a text.
    #[track_caller]
    pub fn wait_for_text(&self, text: &str) {
        self.wait_for("body", &format!("contains {text:?}"), |found| found.contains(text));
    }

    /// Saves a screenshot beside the logs of the tests.
    pub fn save_screenshot(&self, name: &str) {
        let image = self.runtime.block_on(self.client.screenshot()).unwrap();
        let dir = logs_dir().join("screenshots");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join(format!("{name}.png")), image).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.save_screenshot(&format!("failure-{}", std::thread::current().name().unwrap_or_default()));
        }
        // Ends the browser; its driver is killed after that.
        let _closed = self.runtime.block_on(self.client.clone().close());
    }
}
