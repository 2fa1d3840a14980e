//! The flags for scaling and load balancing, each of which edits a label.

use clap::Args;
use engine_json::Labels;

use super::label_value::{is_off, set};
use crate::Result;

/// The flags for scaling and load balancing.
#[derive(Debug, Args)]
pub(super) struct ScalingFlags {
    /// Scale automatically between two numbers of replicas; `none` turns it off
    #[arg(long, value_name = "MIN..MAX", allow_hyphen_values = true)]
    autoscale: Option<String>,
    /// Load per replica that autoscaling aims at: requests=N, connections=N, cpu=CPUS or N%, memory=SIZE or N%; several
    /// separated by commas
    #[arg(long, value_name = "SIGNAL=VALUE", allow_hyphen_values = true)]
    autoscale_target: Option<String>,
    /// Time of low load before replicas are removed [default: 5m]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    autoscale_down_delay: Option<String>,
    /// HTTP requests that each node sends to a replica at a time; further ones wait in a queue
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    max_concurrency: Option<String>,
    /// Requests that may wait on each node [default: 2048]
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    queue_length: Option<String>,
    /// Time that a request may wait [default: 30s]
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    queue_timeout: Option<String>,
    /// Retries of a request that a replica has received: 0 or 1 [default: 1]
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    retries: Option<String>,
    /// Consecutive error responses after which a replica is ejected; 0 is never [default: 5]
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    outlier_errors: Option<String>,
    /// Balance each HTTP or gRPC request of other services to these ports, separated by commas; `none` turns it off
    #[arg(long, value_name = "PORTS", allow_hyphen_values = true)]
    balance_requests: Option<String>,
    /// Move surplus tasks when a node joins or returns
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    rebalance: Option<bool>,
}

impl ScalingFlags {
    pub(super) fn apply(&self, labels: &mut Labels) -> Result<()> {
        if self.autoscale.as_deref().is_some_and(|text| is_off(&label::AUTOSCALE, text)) {
            labels.remove(label::AUTOSCALE_TARGET.name);
            labels.remove(label::AUTOSCALE_DOWN_DELAY.name);
            labels.remove(label::AUTOSCALE_WARM_UP.name);
        }
        let rebalance = self.rebalance.map(|is_on| if is_on { "true" } else { "" });
        for (label, text) in [
            (&label::AUTOSCALE, self.autoscale.as_deref()),
            (&label::AUTOSCALE_TARGET, self.autoscale_target.as_deref()),
            (&label::AUTOSCALE_DOWN_DELAY, self.autoscale_down_delay.as_deref()),
            (&label::MAX_CONCURRENCY, self.max_concurrency.as_deref()),
            (&label::QUEUE_LENGTH, self.queue_length.as_deref()),
            (&label::QUEUE_TIMEOUT, self.queue_timeout.as_deref()),
            (&label::RETRIES, self.retries.as_deref()),
            (&label::OUTLIER_ERRORS, self.outlier_errors.as_deref()),
            (&label::BALANCE_REQUESTS, self.balance_requests.as_deref()),
            (&label::REBALANCE, rebalance),
        ] {
            text.map_or(Ok(()), |text| set(labels, label, text))?;
        }
        Ok(())
    }
}
