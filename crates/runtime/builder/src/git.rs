//! Git repositories as sources, with the credentials of the client and the proxies of the daemon.

use crate::git_checkout::{Checkout, RemoteAccess, Source, token_authorization};

use crate::Error;
use crate::build::Build;
use crate::files::Workspace;
use crate::ssh_agent::AgentSocket;

const SSH_AGENT_ID: &str = "default";

impl Build<'_> {
    /// Checks a repository out into a new workspace.
    pub(crate) async fn checkout(&self, source: &Source) -> Result<(Checkout, Workspace), Error> {
        self.request.authorize(model::BuildAccess::Download)?;
        let workspace = Workspace::create(&self.builder.directory)?;
        // Submodules may need the agent too. A path below the data root can be too long for the address of a socket.
        let listen = |session| AgentSocket::listen(session, SSH_AGENT_ID, &std::env::temp_dir());
        let agent = self.ssh_session(SSH_AGENT_ID).await?.map(listen).transpose()?;
        let access = RemoteAccess {
            authorization: if source.is_http() { self.git_authorization(source.host()).await? } else { None },
            ssh_agent: agent.as_ref().map(AgentSocket::path),
            proxies: self.builder.images.registry_config().proxies.variables(source.remote()),
            ..RemoteAccess::default()
        };
        Ok((crate::git_checkout::checkout(source, &access, workspace.path()).await?, workspace))
    }

    /// Returns the `Authorization` header for a server. Secrets that name it take precedence.
    async fn git_authorization(&self, host: &str) -> Result<Option<String>, Error> {
        for suffix in [format!(".{host}"), String::new()] {
            if let Some(header) = self.header_secret(format!("GIT_AUTH_HEADER{suffix}")).await? {
                return Ok(Some(header));
            }
            if let Some(token) = self.header_secret(format!("GIT_AUTH_TOKEN{suffix}")).await? {
                return Ok(Some(token_authorization(&token)));
            }
        }
        Ok(None)
    }
}
