//! The settings of the webhook, and `swarm test-webhook`.

use anyhow::{Result, ensure};
use clap::Args;
use client::{Context, Route};
use engine_json::SwarmSpec;
use problem::TrialResult;

use super::settings::set_label;

/// Settings of notifications.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(super) struct WebhookFlags {
    /// Send a POST request to this URL when a problem opens or closes; empty for none
    #[arg(id = "webhook_url", long = "webhook-url", value_name = "URL")]
    url: Option<String>,
    /// The format of these requests [default: json]
    #[arg(id = "webhook_format", long = "webhook-format", value_name = "FORMAT")]
    #[arg(value_parser = model::WebhookFormat::ALL.map(model::WebhookFormat::as_str))]
    format: Option<String>,
    /// The lowest severity that the webhook gets [default: warning]
    #[arg(id = "webhook_severity", long = "webhook-severity", value_name = "SEVERITY")]
    #[arg(value_parser = ["warning", "critical"])]
    severity: Option<String>,
}

impl WebhookFlags {
    pub(super) fn apply(&self, spec: &mut SwarmSpec) {
        set_label(spec, label::WEBHOOK_URL.name, self.url.as_deref());
        set_label(spec, label::WEBHOOK_FORMAT.name, self.format.as_deref());
        set_label(spec, label::WEBHOOK_SEVERITY.name, self.severity.as_deref());
    }

    /// Sends a trial if the flags name the receiver. A failure is only a warning, since the settings are stored.
    pub(super) async fn send_trial(&self, context: &mut Context, stored: &SwarmSpec) {
        if (self.url.is_some() || self.format.is_some())
            && stored.labels.contains_key(label::WEBHOOK_URL.name)
        {
            let line = send(context).await.unwrap_or_else(|error| format!("WARNING: {error}"));
            context.console.write_error_line(&line);
        }
    }
}

pub(super) async fn test(context: &mut Context) -> Result<()> {
    let line = send(context).await?;
    context.console.write_line(&line)?;
    Ok(())
}

/// Sends a trial, and returns the line that reports its success.
async fn send(context: &Context) -> Result<String> {
    let result: TrialResult =
        serde_json::from_slice(&context.engine.post_empty(Route::new("/drover/problems/trial")).await?)?;
    ensure!(
        result.error.is_empty(),
        "the trial notification has failed: {}. Check the receiver, --webhook-url and --webhook-format, then run \
         `drover swarm test-webhook`",
        format::escape::line(&result.error)
    );
    Ok("The webhook has accepted a trial notification.".to_owned())
}
