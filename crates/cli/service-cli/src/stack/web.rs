//! The commands on stacks that `drover ui` runs for the web interface.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use clap::{FromArgMatches as _, Subcommand as _};
use client::Context;
use serde::Deserialize;

use super::export::Output;
use super::upload::Upload;
use super::{Command, env};

/// A command of the web interface. It has no free arguments, which could name files of this computer.
#[derive(Deserialize)]
#[serde(tag = "Command", rename_all = "lowercase", rename_all_fields = "PascalCase", deny_unknown_fields)]
pub enum WebCommand {
    Export {
        stack: String,
    },
    Plan {
        stack: String,
        project: WebProject,
    },
    Deploy {
        stack: String,
        project: WebProject,
        index: String,
        with_registry_auth: bool,
    },
    /// Stores the variables in the text of an env file.
    Import {
        stack: String,
        text: String,
    },
    Rm {
        stack: String,
        #[serde(default)]
        accept_risks: Vec<String>,
    },
}

/// The input that a plan and its deployment share.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct WebProject {
    /// The contents in base64, by path.
    files: BTreeMap<String, String>,
    prune: bool,
    resolve_image: String,
    #[serde(default)]
    accept_risks: Vec<String>,
}

impl WebCommand {
    pub async fn run(self, context: &mut Context) -> Result<()> {
        self.into_command()?.run(context).await
    }

    fn into_command(self) -> Result<Command> {
        let (mut words, stack, project) = match self {
            Self::Plan { stack, project } => {
                (vec!["plan".to_owned(), "--json".to_owned()], stack, Some(project))
            }
            Self::Deploy { stack, project, index, with_registry_auth } => {
                let mut words =
                    vec!["deploy".to_owned(), "--quiet".to_owned(), format!("--check-index={index}")];
                words.extend(with_registry_auth.then(|| "--with-registry-auth".to_owned()));
                (words, stack, Some(project))
            }
            Self::Import { stack, text } => {
                // The text sees no variable of this computer.
                let upload = Some(compose::parse_variables(".env", text.as_bytes(), &|_| None)?);
                return Ok(Command::Env(env::Command::Import { stack, file: ".env".into(), upload }));
            }
            Self::Export { stack } => (vec!["export".to_owned()], stack, None),
            Self::Rm { stack, accept_risks } => {
                let mut words = vec!["rm".to_owned()];
                words.extend(acceptances(&accept_risks));
                (words, stack, None)
            }
        };
        ensure!(!stack.is_empty(), "the stack needs a name");
        if let Some(WebProject { files: _, prune, resolve_image, accept_risks }) = &project {
            words.push(format!("--resolve-image={resolve_image}"));
            words.extend(prune.then(|| "--prune".to_owned()));
            words.extend(acceptances(accept_risks));
        }
        words.extend(["--".to_owned(), stack]);
        let parser = Command::augment_subcommands(clap::Command::new("stack").no_binary_name(true));
        let mut command = Command::from_arg_matches(&parser.try_get_matches_from(words)?)?;
        let upload = project.map(|project| Upload::decode(&project.files)).transpose()?;
        if let Command::Plan(arguments) = &mut command {
            arguments.options.upload = upload;
        } else if let Command::Deploy(arguments) = &mut command {
            arguments.options.upload = upload;
        } else if let Command::Export(arguments) = &mut command {
            arguments.output = Output::Editor;
        }
        Ok(command)
    }
}

fn acceptances(risks: &[String]) -> impl Iterator<Item = String> {
    risks.iter().map(|risk| format!("--accept-risk={risk}"))
}

#[cfg(test)]
mod tests {
    use engine_json::Risk;

    use super::*;

    #[test]
    fn confirmed_removal_accepts_only_the_chosen_risks() {
        let accept_risks = vec![Risk::RemovedRestriction.to_string()];

        let command = WebCommand::Rm { stack: "shop".to_owned(), accept_risks }.into_command().unwrap();

        let Command::Rm(arguments) = command else { panic!("not a removal") };
        assert_eq!(arguments.risks.accept_risk, [Risk::RemovedRestriction]);
    }
}
