//! Pebble, the ACME server of Let's Encrypt for tests.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{BackgroundProcess, CommandOutput, Lab, eventually};

/// A Pebble on a host of a lab. It rejects valid nonces, and delays validations.
pub struct Pebble {
    dir: PathBuf,
    /// The flags of `swarm update` that select it.
    pub flags: String,
    _process: BackgroundProcess,
}

impl Pebble {
    pub fn start(lab: &Lab, host: &str, validity_seconds: u32) -> Self {
        Self::start_with(lab, host, serde_json::json!({"certificateValidityPeriod": validity_seconds}), &[])
    }

    /// Starts it with further keys of its configuration, and with flags.
    pub fn start_with(lab: &Lab, host: &str, mut settings: serde_json::Value, flags: &[&str]) -> Self {
        let (dir, address) = (lab.host_dir(host), lab.address(host));
        let (certificate, key) = create_certificate(&dir, "pebble", &format!("IP:{address}"));
        let mut config = serde_json::json!({"pebble": {
            "listenAddress": format!("{address}:14000"), "managementListenAddress": format!("{address}:15000"),
            "certificate": certificate, "privateKey": key, "httpPort": 80, "tlsPort": 443,
        }});
        config["pebble"].as_object_mut().unwrap().append(settings.as_object_mut().unwrap());
        let config_path = dir.join("pebble.json").display().to_string();
        std::fs::write(&config_path, config.to_string()).unwrap();
        let variables = ["PEBBLE_WFE_NONCEREJECT=40", "PEBBLE_VA_SLEEPTIME=2", "PEBBLE_AUTHZREUSE=0"];
        let mut command = lab.command_on(
            host,
            &[&["env"], &variables[..], &["pebble", "-config", &config_path], flags].concat(),
        );
        let process = BackgroundProcess::start_redirected(
            command.stdout(File::create(dir.join("pebble.log")).unwrap()),
        );
        let root = format!("curl -sSf --noproxy '*' --cacert {certificate} https://{address}:15000/roots/0");
        let (root, _) = eventually("pebble listens", || lab.sh(host, &root).into_result());
        std::fs::write(dir.join("root.pem"), root).unwrap();
        Self {
            dir,
            flags: format!("--acme-directory https://{address}:14000/dir --acme-ca {certificate}"),
            _process: process,
        }
    }

    /// Returns the file with the root of the certificates that it issues.
    pub fn root(&self) -> String {
        self.dir.join("root.pem").display().to_string()
    }

    /// Returns the number of lines in its log with a text.
    pub fn count(&self, text: &str) -> usize {
        std::fs::read_to_string(self.dir.join("pebble.log")).unwrap().matches(text).count()
    }
}

/// Adds a name to `/etc/hosts` of all hosts.
pub fn add_name(lab: &Lab, name: &str, address: Ipv4Addr) {
    for host in lab.hosts() {
        let mut file = OpenOptions::new().append(true).open(lab.host_dir(host).join("hosts")).unwrap();
        writeln!(file, "{address} {name}").unwrap();
    }
}

/// Creates a self-signed certificate `NAME.crt` for alternative names such as `DNS:a.test`, and `NAME.key`. Returns the paths.
pub fn create_certificate(dir: &Path, name: &str, alternative_names: &str) -> (String, String) {
    let [certificate, key] =
        ["crt", "key"].map(|extension| dir.join(format!("{name}.{extension}")).display().to_string());
    let mut command = Command::new("openssl");
    command.args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", &format!("/CN={name}")]);
    command.args([
        "-addext",
        &format!("subjectAltName={alternative_names}"),
        "-out",
        &certificate,
        "-keyout",
        &key,
    ]);
    CommandOutput::run(&mut command).success();
    (certificate, key)
}
