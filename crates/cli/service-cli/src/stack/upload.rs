//! Compose projects that a web browser has sent.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::Context;
use compose::{BuildMode, HostEnvironment, LoadRequest, Stack, load};

use super::env;
use super::files::convert;

/// The name of the compose file among the files.
const COMPOSE_FILE: &str = "compose.yaml";

/// Files by their relative paths. A project of these sees no file and no variable of this computer.
pub(super) struct Upload(BTreeMap<PathBuf, Vec<u8>>);

impl Upload {
    /// Decodes files from base64.
    pub(super) fn decode(files: &BTreeMap<String, String>) -> Result<Self> {
        let decoded = files.iter().map(|(path, content)| {
            // The error of the decoder would quote a part of a secret.
            let content =
                STANDARD.decode(content).ok().with_context(|| format!("{path} is not in base64"))?;
            Ok((path.trim_start_matches("./").into(), content))
        });
        decoded.collect::<Result<_>>().map(Self)
    }

    /// Loads the project as the stack `name`.
    pub(super) async fn stack(&self, context: &mut Context, name: &str) -> Result<Stack> {
        let stack_variables = env::fetch(context, name).await?;
        // Unlike a file in a checkout, these were entered for this deployment.
        ensure!(
            stack_variables.is_none() || !self.0.contains_key(Path::new(".env")),
            "stack {name} has stored variables, which replace .env: change them under Variables on its page"
        );
        // Without a directory, relative host paths stay relative, and are refused.
        let request = LoadRequest {
            files: vec![COMPOSE_FILE.into()],
            name: Some(name.to_owned()),
            builds: BuildMode::Skip,
            stack_variables,
            ..LoadRequest::default()
        };
        let project = load(&request, self)?;
        let mut stack = convert(context, &project, name, self)?;
        // A deployment would read their sources from this computer.
        let mounts = std::mem::take(&mut stack.project_mounts.mounts);
        match mounts.iter().find(|mount| mount.upload == Some(true)) {
            Some(mount) => {
                bail!(
                    "{}: the web interface uploads no files: use `configs`, or `drover stack deploy`",
                    mount.location
                )
            }
            None => Ok(stack),
        }
    }
}

impl HostEnvironment for Upload {
    fn read(&self, path: &Path, _bytes_max: usize) -> io::Result<Vec<u8>> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, "add a file with this path to the form");
        self.0.get(path).cloned().ok_or_else(missing)
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn variable(&self, _name: &str) -> Option<String> {
        None
    }
}

impl std::fmt::Debug for Upload {
    /// Omits the contents, which may be secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}
