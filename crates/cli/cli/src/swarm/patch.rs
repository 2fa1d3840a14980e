//! Changes of the settings of the cluster.

use anyhow::Result;
use client::{Context, Route};
use engine_json::{ClusterSettings, SettingsUpdated, Swarm, SwarmSpec};
use model::Risk;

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
        let body = context.engine.post_raw(route, &ClusterSettings::patch(&current, &next)).await?;
        let updated: SettingsUpdated = serde_json::from_slice(&body).unwrap_or_default();
        Ok((next, updated.warnings))
    })
    .await
}
