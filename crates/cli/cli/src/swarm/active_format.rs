//! Holds the active format of the cluster, and reports it.

use std::time::Duration;

use anyhow::Result;
use client::{Context, Route};
use engine_json::{FormatStatus, Swarm, SwarmSpec};

use super::{Rotate, update};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which a command waits for a rise that is due.
const RISE_TIMEOUT: Duration = Duration::from_secs(10);

/// Sets the hold.
pub(crate) async fn hold(context: &Context) -> Result<()> {
    let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
    let edit =
        |spec: &mut SwarmSpec| drop(spec.labels.insert(label::HOLD_FORMAT.to_owned(), true.to_string()));
    update::store(context, swarm, |version| Rotate::Nothing.route(version), edit).await.map(drop)
}

/// Returns `true` if the cluster has the label of the hold.
fn is_held(swarm: &Swarm) -> bool {
    model::ClusterLabels::from(swarm.spec.labels.clone()).extensions().holds_format
}

/// Returns `true` if the active format rises once all nodes run this program.
pub(crate) fn would_rise(swarm: &Swarm) -> bool {
    let current = model::FormatVersion::CURRENT.number();
    !is_held(swarm) && swarm.format.as_ref().is_some_and(|status| status.active < current)
}

/// Prints the active format, after a rise that is due. It prints nothing if the manager does not report one.
pub(crate) async fn print(context: &mut Context) -> Result<()> {
    let mut latest = None;
    let poll = async {
        loop {
            // The change that the user has asked for is complete, so that a failure here is not one of the command.
            latest =
                context.engine.get::<Swarm>(Route::new("/swarm")).await.ok().and_then(|swarm| swarm.format);
            if !latest.as_ref().is_some_and(is_rise_due) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let _still_due = tokio::time::timeout(RISE_TIMEOUT, poll).await;
    Ok(latest.iter().try_for_each(|status| context.console.write_line(&describe(status)))?)
}

fn is_rise_due(status: &FormatStatus) -> bool {
    status.active < status.supported && !status.held && status.waiting_for.is_empty()
}

fn describe(FormatStatus { active, supported, held, waiting_for }: &FormatStatus) -> String {
    if *held && active < supported {
        format!(
            "The active format is held at {active}: `drover swarm update --hold-format=false` lets it rise."
        )
    } else if *held {
        format!("The active format is held at {active}. Nodes cannot go back to a lower one.")
    } else if !waiting_for.is_empty() {
        format!("The active format is {active}, and waits for {}.", waiting_for.join(", "))
    } else {
        format!("The active format is {active}.")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hold_that_comes_after_the_rise_is_not_reported_as_a_way_back() {
        for (active, held, waiting_for, expected) in [
            (4, true, "w1", "held at 4: `drover swarm update --hold-format=false` lets it rise."),
            (5, true, "", "held at 5. Nodes cannot go back to a lower one."),
            (4, false, "w1 w2", "4, and waits for w1, w2."),
            (5, false, "", "5."),
        ] {
            let waiting_for = waiting_for.split_whitespace().map(str::to_owned).collect();

            let text = describe(&FormatStatus { active, supported: 5, held, waiting_for });

            assert_eq!(text, format!("The active format is {expected}"));
        }
    }
}
