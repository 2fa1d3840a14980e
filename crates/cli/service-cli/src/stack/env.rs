//! `stack env`

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Subcommand;
use client::{Context, Error, Route, percent_encode};
use compose::Stack;
use engine_json::{GitStatus, StackEnv, StackEnvUpdate};
use format::{Listing, escape};
use model::StackVariables;
use serde_json::json;
use tokio::io::AsyncReadExt as _;

use super::files::STDIN;
use super::git::FileStatuses;
use super::planning::check_manager;

/// Commands for the variables that replace the `.env` of a stack.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Store the variables of an env file, and keep the others
    Import {
        /// The name of the stack
        stack: String,
        /// A file in the syntax of `.env`, or `-` for standard input
        #[arg(default_value = ".env")]
        file: PathBuf,
        /// Replaces `file`.
        #[arg(skip)]
        upload: Option<StackVariables>,
    },
    /// List the variables of a stack, with their values
    #[command(visible_alias = "list")]
    Ls {
        /// The name of the stack
        stack: String,
        /// Format the output with a Go template, `table` or `json`
        #[arg(long, value_name = "TEMPLATE")]
        format: Option<String>,
        /// Print only the names
        #[arg(short, long)]
        quiet: bool,
    },
    /// Store variables for the next deployments of a stack
    Set {
        /// The name of the stack
        stack: String,
        /// A variable with its literal value; a name alone takes the value of the environment, or asks for it
        #[arg(required = true, value_name = "NAME[=VALUE]")]
        variables: Vec<String>,
    },
    /// Remove variables of a stack
    Unset {
        /// The name of the stack
        stack: String,
        /// The name of a variable
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
}

impl Command {
    pub(super) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Import { stack, file: _, upload: Some(variables) } => {
                import(context, &stack, variables).await
            }
            Self::Import { stack, file, upload: None } => {
                let bytes = read(context, &file).await.with_context(|| format!("read {}", file.display()))?;
                let lookup = |name: &str| std::env::var(name).ok();
                let variables = compose::parse_variables(&file.to_string_lossy(), &bytes, &lookup)?;
                let stored = if variables.values.is_empty() { None } else { fetch(context, &stack).await? };
                let env_file_group = group_to_store(&file, stored.and_then(|it| it.env_file_group));
                import(context, &stack, StackVariables { env_file_group, ..variables }).await
            }
            Self::Ls { stack, format, quiet } => {
                let StackEnv { variables, .. } = context.engine.get(route(&stack)).await?;
                let rows =
                    variables.iter().map(|(name, value)| json!({"Name": name, "Value": value})).collect();
                let listing = Listing { columns: &[("Name", "NAME"), ("Value", "VALUE")], extra: &[], rows };
                let format = if quiet { Some("{{.Name}}") } else { format.as_deref() };
                Ok(context.console.write(&listing.render(format)?)?)
            }
            Self::Set { stack, variables } => {
                let set = assignments(context, variables).await?;
                let hides_file = Path::new(".env").is_file() && fetch(context, &stack).await?.is_none();
                send(context, &stack, &StackEnvUpdate { set, ..StackEnvUpdate::default() }).await?;
                if hides_file {
                    let command = problem::command_line(["drover", "stack", "env", "import", stack.as_str()]);
                    let line = format!(
                        "deployments no longer read .env: if they need its variables, run `{command}`"
                    );
                    context.console.write_error_line(&escape::line(&line));
                }
                Ok(())
            }
            Self::Unset { stack, names } => {
                ensure!(
                    names.iter().all(|name| StackVariables::is_name(name)),
                    "give only the names of variables"
                );
                let unset = names.into_iter().collect();
                send(context, &stack, &StackEnvUpdate { unset, ..StackEnvUpdate::default() }).await
            }
        }
    }
}

fn route(stack: &str) -> Route {
    Route::new(format!("/drover/stacks/{}/env", percent_encode(stack)))
}

/// Returns the stored variables for a deployment, if the stack has any.
pub(super) async fn fetch(context: &Context, stack: &str) -> Result<Option<StackVariables>> {
    let StackEnv { variables: values, env_file_group } = match context.engine.get(route(stack)).await {
        Ok(stored) => stored,
        // A daemon without the route stores none.
        Err(error) if error.is_not_found() => return Ok(None),
        Err(error @ Error::ErrorResponse { .. }) => {
            return check_manager(context).await.and(Err(error.into()));
        }
        Err(error) => return Err(error.into()),
    };
    Ok((!values.is_empty()).then_some(StackVariables { values, env_file_group }))
}

/// Keeps a replaced `.env` out of the images and mounts of a stack, unless Git tracks it, so that every checkout has it.
pub(super) async fn omit_local_file(stack: &mut Stack) -> Result<()> {
    let Some(file) = stack.replaced_env_file.take_if(|file| file.is_file()) else { return Ok(()) };
    if FileStatuses::read(&file).await?.of("") == GitStatus::Tracked {
        return Ok(());
    }
    for build in &mut stack.builds {
        build.omitted_file = Some(file.clone());
    }
    stack.replaced_env_file = Some(file);
    Ok(())
}

/// Returns the readers of an imported file. Only a `.env` gives the variables any, and later imports never widen them.
fn group_to_store(file: &Path, stored: Option<u32>) -> Option<u32> {
    const READABLE_BY_OTHERS: u32 = 0o004;
    let metadata = file.metadata().ok().filter(std::fs::Metadata::is_file)?;
    if stored.is_none() && !file.ends_with(".env") {
        return None;
    }
    if metadata.mode() & READABLE_BY_OTHERS == 0 {
        return Some(metadata.gid());
    }
    stored.or(Some(compose::ALL_USERS))
}

async fn read(context: &mut Context, file: &Path) -> std::io::Result<Vec<u8>> {
    if file != Path::new(STDIN) {
        return std::fs::read(file);
    }
    let mut bytes = Vec::new();
    context.console.reader().read_to_end(&mut bytes).await?;
    Ok(bytes)
}

async fn assignments(context: &mut Context, arguments: Vec<String>) -> Result<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    for argument in arguments {
        if let Some((name, value)) = argument.split_once('=') {
            values.insert(name.to_owned(), value.to_owned());
            continue;
        }
        let name = escape::line(&argument).into_owned();
        let value = match std::env::var(&argument) {
            Ok(value) => value,
            Err(_) if context.console.is_input_terminal() => {
                context.console.prompt_secret(&format!("{name}: ")).await?
            }
            Err(_) => bail!("{name} has no value: write {name}=VALUE, or set it in the environment"),
        };
        values.insert(argument, value);
    }
    Ok(values)
}

/// Stores the variables of an env file, except for those of Compose itself.
async fn import(context: &mut Context, stack: &str, variables: StackVariables) -> Result<()> {
    let (reserved, set): (BTreeMap<_, _>, BTreeMap<_, _>) =
        variables.values.into_iter().partition(|(name, _)| StackVariables::is_reserved(name));
    // A program that fails at the start of a pipe leaves the input empty.
    ensure!(!set.is_empty(), "the file has no variables to store");
    let env_file_group = variables.env_file_group;
    send(
        context,
        stack,
        &StackEnvUpdate { set, is_import: true, env_file_group, ..StackEnvUpdate::default() },
    )
    .await?;
    for name in reserved.keys() {
        let line = format!("{name} is not stored: if deployments need it, set it in their environment");
        context.console.write_error_line(&escape::line(&line));
    }
    Ok(())
}

async fn send(context: &mut Context, stack: &str, update: &StackEnvUpdate) -> Result<()> {
    // Without the name of the stack, a value would be in the path, which is written to the audit log.
    ensure!(!stack.is_empty() && !stack.contains('='), "name the stack before its variables");
    let StackEnv { variables, .. } = context.engine.post(route(stack), update).await?;
    for name in update.set.keys().chain(&update.unset) {
        context.console.write_line(name)?;
    }
    context.console.write_error_line(&if variables.is_empty() {
        format!("Stack {stack} has no variables left, so its deployments read .env again")
    } else {
        format!("The change applies from the next `drover stack deploy {stack}` on")
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stack::git::tests::checkout;

    #[test]
    fn only_the_import_of_a_public_env_file_makes_the_variables_public() {
        let dir = checkout("mkdir private; touch .env other.env private/.env; chmod 600 private/.env");
        let own = dir.path().join("private/.env").metadata().unwrap().gid();

        for (file, stored, expected) in [
            (".env", None, Some(compose::ALL_USERS)),
            (".env", Some(33), Some(33)),
            ("private/.env", Some(compose::ALL_USERS), Some(own)),
            ("other.env", None, None),
            ("-", None, None),
        ] {
            assert_eq!(group_to_store(&dir.path().join(file), stored), expected, "{file}");
        }
    }
}
