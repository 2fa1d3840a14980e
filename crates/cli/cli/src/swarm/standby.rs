//! The settings of the cluster for standbys.

use clap::Args;
use engine_json::SwarmSpec;

use super::settings::set_label;

#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(super) struct StandbyFlags {
    /// Keep a standby of bound volumes on another node; the label drover.standby of a service overrides this
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    standbys: Option<bool>,
    /// Time for which a node is down before standbys take over; needs --standby-takeover-max-age; empty for none
    #[arg(long, value_name = "DURATION")]
    standby_takeover_after: Option<String>,
    /// Greatest age of the data with which a standby takes over; needs --standby-takeover-after; empty for none
    #[arg(long, value_name = "DURATION")]
    standby_takeover_max_age: Option<String>,
}

impl StandbyFlags {
    /// Applies the given flags to a spec.
    pub(super) fn apply(&self, spec: &mut SwarmSpec) {
        let Self { standbys, standby_takeover_after, standby_takeover_max_age } = self;
        set_label(spec, label::STANDBYS.name, standbys.map(|is_enabled| is_enabled.to_string()).as_deref());
        set_label(spec, label::STANDBY_TAKEOVER_AFTER.name, standby_takeover_after.as_deref());
        set_label(spec, label::STANDBY_TAKEOVER_MAX_AGE.name, standby_takeover_max_age.as_deref());
    }
}
