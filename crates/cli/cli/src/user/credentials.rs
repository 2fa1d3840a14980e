//! The output of `user create` and `user renew`.

use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use client::{Bundle, Context, Route, TlsIdentity};
use engine_json::{Node, User, UserCreated};

const SECONDS_PER_DAY: u64 = 24 * 3600;
const TLS_PORT: u16 = 2376;

/// The flags for a new certificate.
#[derive(Debug, Args)]
pub struct CredentialFlags {
    /// The validity of the certificate in days
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u64).range(1..))]
    days: u64,
    /// The new directory for the certificate and its key [default: the name]
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Print the credentials as one value for `DROVER_CREDENTIALS`, and write no files
    #[arg(long, conflicts_with = "output")]
    bundle: bool,
    /// An address at which the bundle's user reaches a manager; repeatable [default: as last given, or those of all managers]
    #[arg(long = "address", value_name = "HOST[:PORT]", requires = "bundle", value_parser = parse_address)]
    pub(super) addresses: Vec<String>,
}

/// Where credentials are written.
pub(super) enum Destination {
    Directory(PathBuf),
    Bundle { addresses: Vec<String> },
}

impl CredentialFlags {
    pub(super) fn validity_seconds(&self) -> u64 {
        self.days.saturating_mul(SECONDS_PER_DAY)
    }

    /// Chooses the destination, before a certificate is issued.
    pub(super) async fn destination(&self, context: &mut Context, name: &str) -> Result<Destination> {
        if !self.bundle {
            let directory = self.output.clone().unwrap_or_else(|| PathBuf::from(name));
            ensure!(
                !directory.exists(),
                "{} exists: choose another directory with --output",
                directory.display()
            );
            return Ok(Destination::Directory(directory));
        }
        let mut addresses = self.addresses.clone();
        if addresses.is_empty() {
            let users: Vec<User> = context.engine.get(Route::new("/drover/users")).await?;
            addresses
                .extend(users.into_iter().filter(|user| user.name == name).flat_map(|user| user.addresses));
            if let Some(warning) = reuse_warning(&addresses) {
                context.console.write_error_line(&warning);
            }
        }
        if addresses.is_empty() {
            let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
            let managers = nodes.into_iter().filter_map(|node| node.manager_status);
            addresses.extend(
                managers.filter_map(|it| Some(format!("{}:{TLS_PORT}", it.addr.rsplit_once(':')?.0))),
            );
            if addresses.iter().any(|address| is_private(address)) {
                context.console.write_error_line(
"warning: the bundle gets private addresses; for a client in another network, use --address");
            }
        }
        ensure!(!addresses.is_empty(), "no address of a manager is known: use --address");
        Ok(Destination::Bundle { addresses })
    }
}

impl Destination {
    /// Writes the credentials, and a message that begins with `verb`.
    pub(super) fn write(self, context: &mut Context, user: UserCreated, verb: &str) -> Result<()> {
        let name = user.name.clone();
        match self {
            Self::Directory(directory) => {
                write_files(&directory, &user).with_context(|| {
                    format!("the new certificate is lost: issue another with `drover user renew {name}`")
                })?;
                let [ca, cert, key] =
                    ["ca.pem", "cert.pem", "key.pem"].map(|file| directory.join(file).display().to_string());
                context.console.write(&format!(
                    "{verb} user {name}. To use a manager with `--listen tcp://0.0.0.0:2376 --tlsverify`:\n\n    \
                     docker context create {name} --docker host=tcp://MANAGER:2376,ca={ca},cert={cert},key={key}\n    \
                     drover --context {name} service ls\n"
                ))?;
            }
            Self::Bundle { addresses } => {
                let managers = addresses.join(", ");
                let tls = TlsIdentity { ca: user.trust_root, certificate: user.certificate, key: user.key };
                context.console.write_line(&Bundle { addresses, tls }.encode())?;
                context.console.write_error_line(&format!(
                    "{verb} user {name}. Store the value in the secret variable DROVER_CREDENTIALS.\n\
                     Its clients connect to {managers}, where a manager has to listen with --tlsverify."
                ));
            }
        }
        Ok(())
    }
}

/// Returns the warning for a bundle that gets the stored addresses of its user.
fn reuse_warning(addresses: &[String]) -> Option<String> {
    let list = addresses.join(", ");
    (!addresses.is_empty()).then(|| {
        format!("warning: the bundle gets the addresses given earlier ({list}); for others, use --address")
    })
}

fn is_private(address: &str) -> bool {
    address.parse::<SocketAddr>().is_ok_and(|address| provision_cli::is_private(address.ip()))
}

/// Adds the default port.
fn parse_address(text: &str) -> Result<String, String> {
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(SocketAddr::new(address, TLS_PORT).to_string());
    }
    let (host, port) =
        text.rsplit_once(':').map_or((text, Some(TLS_PORT)), |(host, port)| (host, port.parse().ok()));
    let is_name = !host.is_empty() && host.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
    port.filter(|_| is_name || text.parse::<SocketAddr>().is_ok())
        .map(|port| format!("{host}:{port}"))
        .ok_or_else(|| "expected HOST or HOST:PORT".to_owned())
}

/// Writes the files with the names that clients expect in `DOCKER_CERT_PATH`.
fn write_files(directory: &Path, user: &UserCreated) -> Result<()> {
    fs::create_dir_all(directory).with_context(|| format!("create {}", directory.display()))?;
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    for (name, text) in
        [("ca.pem", &user.trust_root), ("cert.pem", &user.certificate), ("key.pem", &user.key)]
    {
        let path = directory.join(name);
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
            .with_context(|| format!("create {}", path.display()))?;
        file.write_all(text.as_bytes()).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_addresses_are_named() {
        let warning = reuse_warning(&["m1:2376".to_owned()]).unwrap();

        assert!(warning.contains("m1:2376") && warning.contains("--address"), "{warning}");
        assert_eq!(reuse_warning(&[]), None);
    }

    #[test]
    fn private_address_is_recognized() {
        assert_eq!(["10.0.0.1:2376", "192.0.2.1:2376", "m1:2376"].map(is_private), [true, false, false]);
    }

    #[test]
    fn address_gets_the_default_port() {
        for (text, expected) in [
            ("m1", Some("m1:2376")),
            ("m1:1", Some("m1:1")),
            ("::1", Some("[::1]:2376")),
            ("[::1]:1", Some("[::1]:1")),
            ("tcp://m1:1", None),
            ("", None),
        ] {
            assert_eq!(parse_address(text).ok().as_deref(), expected);
        }
    }
}
