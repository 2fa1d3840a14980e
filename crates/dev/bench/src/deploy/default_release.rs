//! The time of a release after its build, from a file without update settings.

use std::time::SystemTime;

use anyhow::Result;

use super::testbed::{MANAGER, Testbed};
use super::{DOCKERFILE, Sample};

const SIZES: [(&str, usize); 3] = [("1 replica", 1), ("3 replicas", 3), ("20 replicas", 20)];
const COMPOSE: &str = "
name: defaults
services:
  web:
    build: .
    x-drover-routes: [{url: 'http://defaults.test', port: 8000}]
";
const PROGRAM: &str = r#"
import os, signal, time
from http.server import SimpleHTTPRequestHandler
from socketserver import TCPServer

signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
time.sleep(1)
TCPServer(("", 8000), SimpleHTTPRequestHandler).serve_forever()
"#;
const DEPLOY: &str = "cd defaults; drover stack deploy";

pub fn prepare(testbed: &Testbed) -> Result<()> {
    testbed.sh(MANAGER, "mkdir -p defaults/layer")?;
    testbed.write("defaults/Dockerfile", DOCKERFILE)?;
    testbed.write("defaults/compose.yaml", COMPOSE)?;
    build_new_version(testbed)?;
    testbed.sh(MANAGER, DEPLOY).map(drop)
}

pub fn measure(testbed: &Testbed) -> Result<Sample> {
    let mut sample = Sample::new();
    for (label, replicas) in SIZES {
        testbed.sh(MANAGER, &format!("drover service scale defaults_web={replicas}"))?;
        build_new_version(testbed)?;
        sample.push((label, testbed.time(MANAGER, DEPLOY)?.as_secs_f64()));
    }
    Ok(sample)
}

pub fn remove(testbed: &Testbed) -> Result<()> {
    testbed.sh(MANAGER, "drover stack rm --detach=false defaults").map(drop)
}

/// Changes the program, and fills the cache from which the deployment builds.
fn build_new_version(testbed: &Testbed) -> Result<()> {
    let version = SystemTime::UNIX_EPOCH.elapsed()?.as_nanos();
    testbed.write("defaults/app.py", &format!("# {version}{PROGRAM}"))?;
    testbed.sh(MANAGER, "drover build defaults").map(drop)
}
