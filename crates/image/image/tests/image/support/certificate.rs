//! Certificates, made with the commands in the documentation of registries.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

/// A certificate and its key, in PEM.
pub struct Certificate {
    pub pem: String,
    pub key: String,
    directory: TempDir,
}

const NEW_KEY: &str = "-newkey rsa:2048 -nodes -keyout key.pem";

impl Certificate {
    /// Creates a self-signed certificate, which OpenSSL marks as an authority.
    pub fn self_signed(name: &str, alternative_name: &str) -> Self {
        Self::run(&format!(
            "openssl req -x509 {NEW_KEY} -subj /CN={name} -addext subjectAltName={alternative_name} -out cert.pem"
        ))
    }

    /// Issues a certificate without extensions, for which OpenSSL 3.0 uses X.509 v1.
    pub fn issue(&self, name: &str) -> Self {
        let authority = self.directory.path().display();
        Self::run(&format!(
            "openssl req -new {NEW_KEY} -subj /CN={name} |
             openssl x509 -req -CA {authority}/cert.pem -CAkey {authority}/key.pem -set_serial 1 -out cert.pem"
        ))
    }

    fn run(script: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let output = Command::new("sh").args(["-c", script]).current_dir(&directory).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let read = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap();
        Self { pem: read("cert.pem"), key: read("key.pem"), directory }
    }
}
