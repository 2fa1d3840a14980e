//! `route options`: the option sets in the labels of the cluster.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Subcommand};
use client::{Context, Route};
use engine_json::{ClusterLabels, Labels, Swarm};
use format::Listing;
use route::{AuthServer, Policy, Reference};
use serde_json::json;

use crate::swarm::patch;

/// Commands on option sets.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create an option set, or change some of its options
    Set(SetArguments),
    /// List option sets, with a line for each option
    #[command(visible_alias = "list")]
    Ls(ListArguments),
    /// Remove option sets that no route uses
    #[command(visible_alias = "remove")]
    Rm(RemoveArguments),
}

/// Arguments of `route options set`.
#[derive(Debug, Args)]
pub struct SetArguments {
    /// The name of the set
    name: String,
    /// The options of the set, as routes have them; `hosts` binds it to hosts. Repeat one for several headers, rules or addresses
    #[arg(required_unless_present = "rm", value_name = "OPTION=VALUE")]
    options: Vec<String>,
    /// Remove an option from the set
    #[arg(long, value_name = "OPTION")]
    rm: Vec<String>,
    #[command(flatten)]
    risks: patch::RiskOptions,
}

/// Arguments of `route options ls`.
#[derive(Debug, Args)]
pub struct ListArguments {
    /// Format each option with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display the names of the sets
    #[arg(short, long)]
    quiet: bool,
}

/// Arguments of `route options rm`.
#[derive(Debug, Args)]
pub struct RemoveArguments {
    /// The names of the sets
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
}

impl Command {
    pub(super) async fn run(self, context: &mut Context) -> Result<()> {
        let ((spec, warnings), names) = match &self {
            Self::Ls(arguments) => {
                let Swarm { spec, .. } = context.engine.get(Route::new("/swarm")).await?;
                return Ok(context.console.write(&list(&spec.labels, arguments)?)?);
            }
            Self::Set(SetArguments { name, options, rm, risks }) => {
                let stored = patch::store_with(context, risks, |spec| {
                    rm.iter().try_for_each(|option| unset(&mut spec.labels, name, option))?;
                    spec.labels.extend(to_labels(name, options)?);
                    Ok(())
                });
                (stored.await?, vec![name.clone()])
            }
            Self::Rm(RemoveArguments { names }) => {
                let stored = patch::store(context, |spec| {
                    names.iter().try_for_each(|name| remove(&mut spec.labels, name))
                });
                (stored.await?, names.clone())
            }
        };
        for warning in warnings {
            context.console.write_error_line(&format!("WARNING: {warning}"));
        }
        let labels = ClusterLabels::from(spec.labels);
        for name in &names {
            if let Some(service) = missing_auth_service(context, &labels, name).await {
                context.console.write_error_line(&format!(
                    "WARNING: routes that use {name} answer 503 while the authentication service '{service}' does not \
                     exist: create it, or write its full name in the URL"
                ));
            }
            context.console.write_line(name)?;
        }
        Ok(())
    }
}

/// Returns the service in the `forward_auth` of a set, if it does not exist.
async fn missing_auth_service(context: &Context, labels: &ClusterLabels, set: &str) -> Option<String> {
    let middlewares = labels.extensions().option_sets.get(&Reference::Set(set.to_owned()))?.clone();
    let policy = Policy { middlewares, ..Policy::default() };
    let AuthServer::Service { name, .. } = policy.auth_servers().next()? else { return None };
    let error = context.engine.get_raw(Route::new(format!("/services/{name}"))).await.err()?;
    error.is_not_found().then(|| name.clone())
}

fn to_labels(name: &str, assignments: &[String]) -> Result<Labels> {
    ensure!(!name.contains('.'), "invalid name {name:?}: use lower-case letters, digits, - and _");
    let mut labels = Labels::new();
    for assignment in assignments {
        let (option, value) = assignment.split_once('=').with_context(|| {
            format!("invalid option {assignment:?}: use OPTION=VALUE, such as rate_limit=100/s")
        })?;
        let label = label::of_option_set(name, option);
        if let Some(list) = labels.get_mut(&label) {
            let separator = route::list_separator(option)
                .with_context(|| format!("the option {option} is not a list: give it only once"))?;
            list.extend([separator, value]);
        } else {
            labels.insert(label, value.to_owned());
        }
    }
    Ok(labels)
}

fn unset(labels: &mut Labels, name: &str, option: &str) -> Result<()> {
    let removed = labels.remove(&label::of_option_set(name, option));
    removed.map(drop).with_context(|| format!("the option set {name} has no option {option:?}"))
}

fn remove(labels: &mut Labels, name: &str) -> Result<()> {
    let count = labels.len();
    labels.retain(|label, _| label::split_option_set(label).is_none_or(|(set, _)| set != name));
    ensure!(labels.len() < count, "option set {name} not found: `drover route options ls` lists them");
    Ok(())
}

fn list(labels: &Labels, ListArguments { format, quiet }: &ListArguments) -> Result<String> {
    const COLUMNS: &[(&str, &str)] = &[("Name", "NAME"), ("Option", "OPTION"), ("Value", "VALUE")];
    let options: BTreeMap<_, _> =
        labels.iter().filter_map(|(label, value)| Some((label::split_option_set(label)?, value))).collect();
    let row = |((name, option), value)| json!({ "Name": name, "Option": option, "Value": value });
    let mut rows: Vec<_> = options.into_iter().map(row).collect();
    rows.dedup_by(|one, other| *quiet && one["Name"] == other["Name"]);
    Ok(Listing { columns: COLUMNS, extra: &[], rows }
        .render(format.as_deref().or(quiet.then_some("{{.Name}}")))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::{responses, run};

    #[test]
    fn repeated_options_are_joined_or_refused() {
        let lists = ["deny=::1", "request_headers=A:", "deny=::2", "request_headers=B:"].map(String::from);
        let single = ["rate_limit=1/s", "rate_limit=2/s"].map(String::from);

        assert_eq!(Vec::from_iter(to_labels("a", &lists).unwrap().into_values()), ["::1,::2", "A:\nB:"]);
        assert!(to_labels("a", &single).unwrap_err().to_string().contains("only once"));
    }

    #[tokio::test]
    async fn only_a_concurrent_change_is_retried() {
        for (message, attempts) in [("update out of sequence", 30), ("invalid", 1)] {
            let mut known = responses([("GET /swarm", json!({}))]);
            known.insert("POST /drover/swarm/settings".into(), (500, json!({ "message": message })));

            let output = run("route options set a allow=::1", known).await;

            assert_eq!((output.code, output.requests.len()), (1, 2 * attempts), "{}", output.err);
        }
    }

    #[tokio::test]
    async fn missing_authentication_service_is_a_warning() {
        for (host, is_missing) in [("auth", true), ("sso_auth", false), ("auth.test", false)] {
            let known = ["GET /swarm", "POST /drover/swarm/settings", "GET /services/sso_auth"]
                .map(|it| (it, json!({})));

            let output =
                run(&format!("route options set a forward_auth=http://{host}"), responses(known)).await;

            assert_eq!(
                (output.code, output.err.contains("does not exist")),
                (0, is_missing),
                "{}",
                output.err
            );
        }
    }
}
