//! The values of flags that stand for a label.

use engine_json::{Labels, ServiceLabels};
use label::Label;

use crate::{Result, refuse};

/// Returns `true` if the value of a flag or a compose key stands for the absence of its label.
pub fn is_off(label: &Label, text: &str) -> bool {
    let optional = [
        label::AUTOSCALE.name,
        label::MAX_CONCURRENCY.name,
        label::BALANCE_REQUESTS.name,
        label::SCHEDULE_DEADLINE.name,
        label::SCHEDULE_TIMEOUT.name,
        label::UPDATE_PROBES.name,
    ];
    text.is_empty() || optional.contains(&label.name) && matches!(text, "none" | "off" | "false")
}

/// Sets a label, or removes it if the text turns it off.
pub(super) fn set(labels: &mut Labels, label: &Label, text: &str) -> Result<()> {
    if is_off(label, text) {
        labels.remove(label.name);
        return Ok(());
    }
    let entry = (label.name.to_owned(), text.to_owned());
    if let Err(error) = ServiceLabels::from_iter([entry.clone()]).validate() {
        return refuse(format!("{}: {error}", label.flag.unwrap_or_default()));
    }
    labels.extend([entry]);
    Ok(())
}
