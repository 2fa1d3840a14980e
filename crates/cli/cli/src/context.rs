//! `context`: the clusters that this computer knows.

mod create;

use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::Subcommand;
use client::context_store::{self, ContextStore, DEFAULT, StoredContext};
use client::{Context, DaemonHost};
use format::Listing;
use serde_json::json;

use crate::ConnectionFlags;

/// Commands that manage contexts.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Connect to a cluster, and store its id and its managers under a name
    Create(create::Arguments),
    /// Display detailed information on contexts
    Inspect {
        /// Format each context with a Go template, or `json`
        #[arg(short, long, value_name = "TEMPLATE")]
        format: Option<String>,
        /// The contexts [default: the current one]
        #[arg(value_name = "CONTEXT")]
        names: Vec<String>,
    },
    /// List contexts
    #[command(visible_alias = "list")]
    Ls {
        /// Format each context with a Go template, `table TEMPLATE` or `json`
        #[arg(long, value_name = "TEMPLATE")]
        format: Option<String>,
        /// Only display names
        #[arg(short, long, conflicts_with = "format")]
        quiet: bool,
    },
    /// Remove contexts; their clusters keep running
    #[command(visible_alias = "remove")]
    Rm {
        /// Also remove the selected context, and ignore missing ones
        #[arg(short, long)]
        force: bool,
        /// The contexts
        #[arg(value_name = "CONTEXT", required = true)]
        names: Vec<String>,
    },
    /// Print the name of the current context
    Show,
    /// Replace the managers, the credentials or the description of a context
    Update(create::UpdateArguments),
    /// Select the context of further commands; docker keeps its own selection
    Use {
        /// The context, or `default` for the local daemon
        #[arg(value_name = "CONTEXT")]
        name: String,
    },
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        let store = ContextStore::of_user()?;
        let current = context.engine.host().context_name().unwrap_or(DEFAULT).to_owned();
        match self {
            Self::Create(arguments) => create::run(context, &store, arguments).await,
            Self::Inspect { format, names } => {
                let names = if names.is_empty() { vec![current] } else { names };
                let results = names.iter().map(|name| inspect(&store, name)).collect();
                client::inspect::show::<anyhow::Error>(context, results, format.as_deref())
            }
            Self::Ls { format, quiet } => {
                let format = if quiet { Some("{{.Name}}") } else { format.as_deref() };
                Ok(context.console.write(&list(&store, &current, format)?)?)
            }
            Self::Rm { force, names } => {
                for name in &names {
                    ensure!(name != DEFAULT, "the default context cannot be removed");
                    let is_selected = store.selection()?.as_ref() == Some(name);
                    ensure!(
                        force || !is_selected,
                        "context {name:?} is in use: select another, or use --force"
                    );
                    match store.remove(name) {
                        Err(context_store::Error::NotFound(_)) if force => {}
                        result => result?,
                    }
                    if is_selected {
                        select(context, &store, DEFAULT)?;
                    }
                    context.console.write_line(name)?;
                }
                Ok(())
            }
            Self::Show => Ok(context.console.write_line(&current)?),
            Self::Update(arguments) => create::update(context, &store, arguments).await,
            Self::Use { name } => {
                select(context, &store, &name)?;
                Ok(context.console.write_line(&name)?)
            }
        }
    }
}

fn select(context: &mut Context, store: &ContextStore, name: &str) -> Result<()> {
    store.select(name)?;
    context.console.write_error_line(&format!("Current context is now {name:?}"));
    let host = ConnectionFlags::default().endpoint()?.host;
    if host.context_name().unwrap_or(DEFAULT) != name {
        context.console.write_error_line(&format!(
            "WARNING: commands still reach {host}: unset DROVER_CREDENTIALS, DROVER_HOST, DROVER_CONTEXT and DOCKER_HOST"
        ));
    }
    Ok(())
}

fn default_context() -> StoredContext {
    let mut flags = ConnectionFlags::default();
    flags.set("context", DEFAULT);
    let address = flags
        .endpoint()
        .map_or_else(|_| DaemonHost::DEFAULT.to_owned(), |endpoint| endpoint.host.to_string());
    StoredContext { name: DEFAULT.to_owned(), addresses: vec![address], ..StoredContext::default() }
}

fn inspect(store: &ContextStore, name: &str) -> Result<Bytes> {
    let stored = if name == DEFAULT { default_context() } else { store.require(name)? };
    Ok(stored.to_json().to_string().into())
}

fn list(store: &ContextStore, current: &str, format: Option<&str>) -> Result<String> {
    let rows = std::iter::once(default_context()).chain(store.list()?).map(|stored| {
        let StoredContext { name, description, addresses, cluster_id, tls: _, identity_files: _ } = stored;
        let is_current = name == current;
        let name = if is_current && format.is_none() { format!("{name} *") } else { name };
        json!({
            "Name": name,
            "Current": is_current,
            "Description": description,
            "DockerEndpoint": addresses.first(),
            "Managers": addresses.join(", "),
            "ClusterID": cluster_id.unwrap_or_default(),
        })
    });
    let listing = Listing {
        columns: &[("Name", "NAME"), ("Description", "DESCRIPTION"), ("Managers", "MANAGERS")],
        extra: &[("Current", "CURRENT"), ("DockerEndpoint", "DOCKER ENDPOINT"), ("ClusterID", "CLUSTER ID")],
        rows: rows.collect(),
    };
    Ok(listing.render(format)?)
}
