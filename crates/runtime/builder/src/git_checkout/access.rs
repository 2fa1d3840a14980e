//! The complete environment of git.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::git_checkout::Source;

/// ssh finds its files without `HOME`, so that each is switched off. Hosts in `/etc/ssh/ssh_known_hosts` are verified;
/// others are trusted, as in BuildKit.
const SSH_COMMAND: &str = "ssh -F /dev/null -o IdentityFile=none -o PreferredAuthentications=publickey -o BatchMode=yes \
    -o UserKnownHostsFile=/dev/null -o StrictHostKeyChecking=accept-new -o ConnectTimeout=30 \
    -o ServerAliveInterval=20 -o LogLevel=ERROR";

const VARIABLES: [(&str, &str); 7] = [
    ("GIT_CONFIG_NOSYSTEM", "1"),
    ("GIT_ATTR_NOSYSTEM", "1"),
    ("GIT_TEMPLATE_DIR", ""),
    ("GIT_TERMINAL_PROMPT", "0"),
    // Also for submodules and redirects.
    ("GIT_ALLOW_PROTOCOL", "http:https:git:ssh"),
    ("GIT_SSH_COMMAND", SSH_COMMAND),
    ("LC_ALL", "C"),
];

const SETTINGS: [(&str, &str); 5] = [
    // These would leave processes in the background.
    ("gc.auto", "0"),
    ("maintenance.auto", "false"),
    // The log names the user and the host.
    ("core.logAllRefUpdates", "false"),
    ("http.lowSpeedLimit", "1"),
    ("http.lowSpeedTime", "120"),
];

/// What git may use to reach a repository.
#[derive(Clone)]
pub struct RemoteAccess {
    /// The `Authorization` header for the server of the repository, unless its URL has credentials.
    pub authorization: Option<String>,
    /// The socket of an SSH agent.
    pub ssh_agent: Option<PathBuf>,
    /// `http_proxy` and similar variables.
    pub proxies: Vec<(&'static str, String)>,
    /// The `PATH` in which git and ssh are.
    pub search_path: String,
    /// The time limit of each command.
    pub timeout: Duration,
}

impl Default for RemoteAccess {
    fn default() -> Self {
        Self {
            authorization: None,
            ssh_agent: None,
            proxies: Vec::new(),
            search_path: "/usr/local/bin:/usr/bin:/bin".to_owned(),
            timeout: Duration::from_secs(3600),
        }
    }
}

impl RemoteAccess {
    /// Returns the environment for commands in a directory below `home`. Credentials are in it, and not in arguments or
    /// files, which other users of the host or of the image could read.
    pub(crate) fn environment(&self, source: &Source, home: &Path) -> Vec<(String, OsString)> {
        let mut settings = Vec::from(SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        if let Some(value) = source.authorization.as_ref().or(self.authorization.as_ref()) {
            let server = format!("http.{}://{}/", source.scheme, source.host);
            settings.push((format!("{server}.extraHeader"), format!("Authorization: {value}")));
            // git would send the header to the new server too.
            settings.push((format!("{server}.followRedirects"), "false".to_owned()));
        }
        let mut variables = Vec::from(VARIABLES.map(|(name, value)| (name.to_owned(), value.into())));
        variables.extend(["HOME", "GIT_CEILING_DIRECTORIES"].map(|name| (name.to_owned(), home.into())));
        variables.push(("PATH".to_owned(), self.search_path.clone().into()));
        variables.extend(self.ssh_agent.iter().map(|socket| ("SSH_AUTH_SOCK".to_owned(), socket.into())));
        variables.extend(self.proxies.iter().map(|(name, value)| ((*name).to_owned(), value.into())));
        variables.push(("GIT_CONFIG_COUNT".to_owned(), settings.len().to_string().into()));
        for (index, (key, value)) in settings.into_iter().enumerate() {
            variables.push((format!("GIT_CONFIG_KEY_{index}"), key.into()));
            variables.push((format!("GIT_CONFIG_VALUE_{index}"), value.into()));
        }
        variables
    }
}

/// Returns the `Authorization` header for an access token.
pub fn token_authorization(token: &str) -> String {
    basic_authorization("x-access-token", token)
}

pub(crate) fn basic_authorization(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}
