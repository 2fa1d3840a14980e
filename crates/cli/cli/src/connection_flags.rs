//! The flags before a command, which choose its daemon.

use std::path::{Path, PathBuf};

use clap::Args;
use client::DaemonHost;
use client::context_store::ContextStore;
use client::credentials::ConfigFile;
use client::endpoint::{self, Endpoint, Inputs};

/// The flags that choose the daemon.
#[derive(Debug, Clone, Default, Args)]
pub struct ConnectionFlags {
    /// The daemon: unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST
    #[arg(short = 'H', long, value_name = "ADDRESS")]
    pub host: Option<String>,
    /// The context, instead of that of `drover context use`
    #[arg(short = 'c', long, value_name = "NAME", conflicts_with = "host")]
    pub context: Option<String>,
    /// Use TLS for a TCP address, and verify the daemon
    #[arg(long)]
    tlsverify: bool,
    /// The CA for TLS [default: ~/.docker/ca.pem]
    #[arg(long, value_name = "FILE")]
    tlscacert: Option<PathBuf>,
    /// The user's certificate for TLS [default: ~/.docker/cert.pem]
    #[arg(long, value_name = "FILE")]
    tlscert: Option<PathBuf>,
    /// The user's key for TLS [default: ~/.docker/key.pem]
    #[arg(long, value_name = "FILE")]
    tlskey: Option<PathBuf>,
}

impl ConnectionFlags {
    /// Sets a flag by its long name, for shell completion.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        match name {
            "host" => self.host = Some(value.into()),
            "context" => self.context = Some(value.into()),
            "tlscacert" => self.tlscacert = Some(value.into()),
            "tlscert" => self.tlscert = Some(value.into()),
            "tlskey" => self.tlskey = Some(value.into()),
            _ => {}
        }
    }

    /// Chooses the daemon, with the user's variables and contexts.
    pub(crate) fn endpoint(self) -> Result<Endpoint, endpoint::Error> {
        let Self { host, context, tlsverify, tlscacert, tlscert, tlskey } = self;
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let inputs = Inputs {
            host_flag: host,
            context_flag: context,
            tls_verify_flag: tlsverify,
            ca_flag: tlscacert,
            certificate_flag: tlscert,
            key_flag: tlskey,
            variables: variables.collect(),
            home: std::env::home_dir().unwrap_or_default(),
            selection: ContextStore::of_user().map_or(Ok(None), |store| store.selection())?,
            docker_selection: ConfigFile::load_user()
                .and_then(|file| file.string("currentContext").map(str::to_owned)),
            has_local_daemon: Path::new(DaemonHost::DEFAULT_SOCKET).exists(),
        };
        endpoint::choose(&inputs, |name| {
            let stored = ContextStore::of_user()?.require(name)?;
            client::set_ssh_identity_files(&stored.identity_files);
            Ok(stored)
        })
    }
}
