//! The flags that describe a target. Secrets are never arguments, which other users of the host could see.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use engine_json::BackupTarget;

use super::credentials::Credentials;

/// The size limit of a file, which is that of all settings of a target.
const FILE_BYTES_MAX: usize = 64 << 10;

/// The flags of a target on S3.
#[derive(Debug, Default, Args)]
pub struct TargetOptions {
    /// Address of the S3 server [default: that of the credentials file, or AWS]
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Region of the bucket [default: that of the credentials file, or us-east-1]
    #[arg(long)]
    region: Option<String>,
    /// Read AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY from a file of KEY=VALUE lines, such as ~/.aws/credentials
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
    /// Trust this CA certificate for the S3 server
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

impl TargetOptions {
    /// Returns `true` if any flag is given.
    pub(crate) fn is_given(&self) -> bool {
        let Self { endpoint, region, credentials_file, ca_file } = self;
        endpoint.is_some() || region.is_some() || credentials_file.is_some() || ca_file.is_some()
    }

    /// Reads the files of the flags, and returns the target without its passphrase.
    pub(crate) fn read(&self, location: &str) -> Result<BackupTarget> {
        if location.starts_with('/') {
            ensure!(
                !self.is_given(),
                "--endpoint, --region, --credentials-file and --ca-file need a target on S3"
            );
            return Ok(BackupTarget { location: location.to_owned(), ..BackupTarget::default() });
        }
        ensure!(
            location.starts_with("s3://"),
            "a target is s3://BUCKET/PREFIX, with its server in --endpoint, or the absolute path of a directory on the nodes"
        );
        let path = self.credentials_file.as_ref().context("a target on S3 needs --credentials-file")?;
        let Credentials { access_key_id, secret_access_key, endpoint, region } = read_limited(path)
            .and_then(|text| Credentials::parse(&text))
            .with_context(|| format!("read the credentials file {}", path.display()))?;
        let read_ca = |path: &Path| {
            read_certificates(path).with_context(|| format!("read the CA file {}", path.display()))
        };
        Ok(BackupTarget {
            location: location.to_owned(),
            endpoint: self.endpoint.clone().or(endpoint).unwrap_or_default(),
            region: self.region.clone().or(region).unwrap_or_default(),
            access_key_id,
            secret_access_key,
            ca_certificate: self.ca_file.as_deref().map(read_ca).transpose()?.unwrap_or_default(),
            passphrase: String::new(),
        })
    }
}

fn read_certificates(path: &Path) -> Result<String> {
    let text = read_limited(path)?;
    ensure!(text.contains("-----BEGIN CERTIFICATE-----"), "it has no certificate in PEM format");
    Ok(text)
}

/// Reads a file, which may be a pipe.
fn read_limited(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= FILE_BYTES_MAX, "it is larger than {} KiB", FILE_BYTES_MAX >> 10);
    Ok(text_file::decode(&bytes)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_windows_are_read_and_flags_take_precedence() {
        let text = "\u{feff}AWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=key\r\nAWS_REGION=a\r\nAWS_ENDPOINT_URL=url\r\n";
        for bytes in [Vec::from(text), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), bytes).unwrap();
            let credentials_file = Some(file.path().to_owned());
            let options =
                TargetOptions { credentials_file, region: Some("b".into()), ..TargetOptions::default() };

            let target = options.read("s3://bucket").unwrap();

            assert_eq!(
                [target.access_key_id, target.secret_access_key, target.region, target.endpoint],
                ["id", "key", "b", "url"]
            );
        }
    }

    #[test]
    fn unsuitable_targets_and_endless_files_are_refused() {
        for (location, file, expected) in [
            ("backups", None, "absolute path"),
            ("s3://bucket", None, "needs --credentials-file"),
            ("/backups", Some("/dev/null"), "need a target on S3"),
            ("s3://bucket", Some("/dev/zero"), "larger than 64 KiB"),
        ] {
            let options =
                TargetOptions { credentials_file: file.map(PathBuf::from), ..TargetOptions::default() };

            let error = options.read(location).unwrap_err();

            assert!(format!("{error:#}").contains(expected), "{error:#}");
        }
    }
}
