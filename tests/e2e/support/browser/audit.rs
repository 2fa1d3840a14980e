//! Checks of a page as a whole: accessibility with axe-core, and its width.

use std::fs::{self, File};
use std::process::Command;

use serde_json::{Value, json};

use super::{Browser, eventually};
use crate::support::directories::target_dir;

const VIOLATIONS: &str = "return axe.run({ resultTypes: ['violations'] }).then(({ violations }) =>
    violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}: ${nodes[0].failureSummary}`))";

impl Browser {
    /// Saves screenshots in both themes and two sizes. Asserts that the page fits, and that axe-core reports nothing.
    #[track_caller]
    pub fn audit(&self, name: &str) {
        eventually(&format!("{name} is loaded"), || {
            let busy = self.run("return document.querySelector('[aria-busy=true]')?.outerHTML", &[]);
            if busy.is_null() { Ok(()) } else { Err(busy.to_string()) }
        });
        if self.run("return typeof axe", &[]) == "undefined" {
            self.run(&axe_source(), &[]);
        }
        // The rules take most of the time. They run once in each theme and size.
        for (device, width, themes) in
            [("phone", 390, ["light", "dark"]), ("desktop", 1280, ["dark", "light"])]
        {
            let metrics = json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
            self.emulate("setDeviceMetricsOverride", &metrics);
            for theme in themes {
                let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": theme }] });
                self.emulate("setEmulatedMedia", &features);
                self.save_screenshot(&format!("{name}-{device}-{theme}"));
            }
            assert_eq!(self.run(VIOLATIONS, &[]), json!([]), "{name} on a {device}");
            let fits = self.run("return document.documentElement.scrollWidth <= innerWidth", &[]);
            assert_eq!(fits, true, "{name} is too wide for a {device}");
        }
        self.emulate("clearDeviceMetricsOverride", &json!({}));
    }

    fn emulate(&self, command: &str, parameters: &Value) {
        self.devtools(&format!("Emulation.{command}"), parameters);
    }

    /// Sends a command of the DevTools protocol, since WebDriver has no themes, narrow windows or input methods.
    pub fn devtools(&self, command: &str, parameters: &Value) {
        let session = self.runtime.block_on(self.client.session_id()).unwrap().unwrap();
        let body = json!({ "cmd": command, "params": parameters }).to_string();
        let url = format!("{}/session/{session}/goog/cdp/execute", self.driver_url);
        run(Command::new("curl").args([
            "--silent",
            "--fail-with-body",
            "--noproxy",
            "*",
            "--json",
            &body,
            &url,
        ]));
    }
}

/// Returns axe-core. The version of `tests/accessibility` is installed into the target directory once.
fn axe_source() -> String {
    const LOCK_FILE: &str = include_str!("../../../accessibility/package-lock.json");
    let dir = target_dir().join("accessibility");
    fs::create_dir_all(&dir).unwrap();
    let lock = File::open(&dir).unwrap();
    lock.lock().unwrap();
    let read = |name: &str| fs::read_to_string(dir.join(name));
    if read("installed").ok().as_deref() != Some(LOCK_FILE) {
        fs::write(dir.join("package.json"), include_str!("../../../accessibility/package.json")).unwrap();
        fs::write(dir.join("package-lock.json"), LOCK_FILE).unwrap();
        run(Command::new("npm")
            .args(["ci", "--ignore-scripts", "--no-audit", "--no-update-notifier"])
            .current_dir(&dir));
        fs::write(dir.join("installed"), LOCK_FILE).unwrap();
    }
    read("node_modules/axe-core/axe.min.js").unwrap()
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}
