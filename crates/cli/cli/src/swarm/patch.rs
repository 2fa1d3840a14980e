//! Changes of the settings of the cluster, also through a daemon of the previous release.

use anyhow::{Result, bail, ensure};
use client::{Context, Route};
use engine_json::{ClusterSettings, Labels, SettingsUpdated, Swarm, SwarmSpec};
use model::{FormatVersion, Risk};

use super::Rotate;

pub(super) const PATH: &str = "/drover/swarm/settings";

/// What a change of option sets does with its risks.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct RiskOptions {
    /// Accept these comma-separated risks for this change
    #[arg(long, value_name = "RISK", value_delimiter = ',')]
    pub accept_risk: Vec<Risk>,
    // It names what every cluster does.
    #[arg(long = "refuse-risks", hide = true)]
    pub _refuse_risks: bool,
}

/// Stores the settings that `edit` changes, and returns the new spec with the warnings of the daemon. It tries again
/// if the cluster was written meanwhile.
pub(crate) async fn store(
    context: &Context,
    edit: impl Fn(&mut SwarmSpec) -> Result<()>,
) -> Result<(SwarmSpec, Vec<String>)> {
    store_with(context, &RiskOptions::default(), edit).await
}

/// Does the same, and accepts risks.
pub(crate) async fn store_with(
    context: &Context,
    risks: &RiskOptions,
    edit: impl Fn(&mut SwarmSpec) -> Result<()>,
) -> Result<(SwarmSpec, Vec<String>)> {
    client::retry_on_conflict(async || -> Result<(SwarmSpec, Vec<String>)> {
        let Swarm { spec: current, version, .. } = context.engine.get(Route::new("/swarm")).await?;
        let mut next = current.clone();
        edit(&mut next)?;
        let mut route = Route::new(PATH).with("version", version.index.to_string());
        if !risks.accept_risk.is_empty() {
            route = route.with("acceptRisks", Risk::join(&risks.accept_risk));
        }
        let mut updated = SettingsUpdated::default();
        match context.engine.post_raw(route, &ClusterSettings::patch(&current, &next)).await {
            Ok(body) => updated = serde_json::from_slice(&body).unwrap_or_default(),
            Err(error) if error.is_not_found() && is_older_daemon(context).await => {
                check_for_older_daemon(&current.labels, &next.labels)?;
                context.engine.post_raw(Rotate::Nothing.route(version.index), &next).await?;
            }
            Err(error) => return Err(error.into()),
        }
        Ok((next, updated.warnings))
    })
    .await
}

/// Refuses the settings that the daemon would ignore.
pub(super) async fn check_supported(context: &Context, labels: &Labels) -> Result<()> {
    match check_for_older_daemon(&Labels::new(), labels) {
        Err(error) if is_older_daemon(context).await => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

async fn is_older_daemon(context: &Context) -> bool {
    context.engine.get_raw(Route::new(PATH)).await.is_err_and(|error| error.is_not_found())
}

/// Refuses the changes that a daemon of format version 4 accepts without effect.
fn check_for_older_daemon(current: &Labels, next: &Labels) -> Result<()> {
    let changed = next.keys().filter(|name| current.get(*name) != next.get(*name));
    if let Some(entry) =
        changed.filter_map(|name| label::find(name)).find(|entry| entry.since > FormatVersion::V4)
    {
        bail!("this daemon would ignore {}: upgrade it first", entry.flag.unwrap_or(entry.name));
    }
    ensure!(
        current.is_empty() || !next.is_empty(),
        "this daemon would ignore the removal of the last setting: upgrade it, or first store a default with \
         'drover swarm update --cronjob-labels=false'"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{responses, run};

    #[tokio::test]
    async fn older_daemon_gets_only_the_changes_that_it_applies() {
        for (flag, is_sent) in [("--traefik-labels", true), ("--name=shop", false), ("--acme-email=", false)]
        {
            let swarm = json!({"Spec": {"Labels": {"drover.acme.email": "a@a.test"}}});
            let known = responses([("GET /swarm", swarm), ("POST /swarm/update", json!({}))]);

            let output = run(&format!("swarm update {flag}"), known).await;

            let has_update = output.requests.iter().any(|(route, _)| route.contains("/swarm/update"));
            assert_eq!((has_update, output.code == 0), (is_sent, is_sent), "{flag}: {}", output.err);
        }
    }
}
