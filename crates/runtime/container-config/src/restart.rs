//! Restart policies, with exponential backoff.

use std::num::NonZeroU32;
use std::time::Duration;

use container::Signal;
use timing::Backoff;

/// The pause before a restart.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(100), max: Duration::from_secs(60) };
/// A run of this duration or longer resets the backoff.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(10);

/// The restart policy of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// The container is not restarted.
    #[default]
    No,
    /// The container is restarted whatever its exit code, unless a user stopped it. At the start of the daemon, it is
    /// started even then.
    Always,
    /// Like [`Policy::Always`], but a container that a user stopped stays stopped.
    UnlessStopped,
    /// The container is restarted if its exit code is not 0.
    OnFailure {
        /// The maximum number of restarts; `None` means unlimited.
        retries_max: Option<NonZeroU32>,
    },
}

/// An invalid restart policy, with Docker's error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid restart policy: {0}")]
pub struct InvalidPolicy(String);

impl Policy {
    /// Parses a policy from its fields in the Engine API.
    pub fn parse(name: &str, retries_max: i64) -> Result<Policy, InvalidPolicy> {
        let policy = match name {
            "" | "no" => Policy::No,
            "always" => Policy::Always,
            "unless-stopped" => Policy::UnlessStopped,
            "on-failure" => {
                let retries = u32::try_from(retries_max)
                    .map_err(|_| InvalidPolicy("maximum retry count cannot be negative".to_owned()))?;
                return Ok(Policy::OnFailure { retries_max: NonZeroU32::new(retries) });
            }
            unknown => {
                return Err(InvalidPolicy(format!(
                    "unknown policy '{unknown}'; use one of 'no', 'always', 'on-failure', or 'unless-stopped'"
                )));
            }
        };
        if retries_max == 0 {
            return Ok(policy);
        }
        let suffix = if retries_max < 0 { " and cannot be negative" } else { "" };
        Err(InvalidPolicy(format!("maximum retry count can only be used with 'on-failure'{suffix}")))
    }
}

/// The last user action that affects whether a container is restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UserAction {
    /// No such action since the start of the current run.
    #[default]
    Untouched,
    /// A user sent a signal other than the stop signal.
    Signalled,
    /// A user stopped or killed the container.
    Stopped,
}

impl UserAction {
    /// Returns the action that sending `signal` amounts to; `stop_signal` is the one in the container's
    /// configuration.
    ///
    /// As in Docker, any signal counts as stopping if the configuration has no stop signal.
    pub fn from_signal(signal: Signal, stop_signal: Option<Signal>) -> UserAction {
        match stop_signal {
            Some(stop) if signal != Signal::KILL && signal != stop => UserAction::Signalled,
            Some(_) | None => UserAction::Stopped,
        }
    }
}

/// The facts about a finished run that decide about a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinishedRun {
    pub code: i32,
    /// The duration of the run.
    pub duration: Duration,
    pub user_action: UserAction,
    /// The number of automatic restarts since a user started the container.
    pub restarts: u32,
    /// The backoff before this run, if it was an automatic restart.
    pub backoff: Option<Duration>,
}

/// Returns the backoff before the next run, or `None` if the container is not restarted.
pub fn restart_backoff(policy: Policy, run: &FinishedRun) -> Option<Duration> {
    let should_restart = match (policy, run.user_action) {
        (Policy::No, _) | (_, UserAction::Stopped) | (Policy::UnlessStopped, UserAction::Signalled) => false,
        (Policy::Always, _) | (Policy::UnlessStopped, UserAction::Untouched) => true,
        (Policy::OnFailure { retries_max }, UserAction::Untouched | UserAction::Signalled) => {
            run.code != 0 && retries_max.is_none_or(|max| run.restarts < max.get())
        }
    };
    should_restart.then(|| match run.backoff {
        Some(backoff) if run.duration < BACKOFF_RESET_AFTER => BACKOFF.next(backoff),
        Some(_) | None => BACKOFF.min,
    })
}

/// The state of an exited container at the start of the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExitedContainer {
    /// Whether the container was ever started.
    pub has_run: bool,
    pub code: i32,
    pub is_stopped_by_user: bool,
    /// The number of automatic restarts since a user started the container.
    pub restarts: u32,
}

/// Returns `true` if a container is started together with the daemon.
///
/// A container that failed while the daemon was down is restarted as usual. One that a user stopped stays stopped,
/// except with [`Policy::Always`].
pub fn starts_with_daemon(policy: Policy, container: &ExitedContainer) -> bool {
    let is_allowed = match policy {
        Policy::No => false,
        Policy::Always => true,
        Policy::UnlessStopped => !container.is_stopped_by_user,
        Policy::OnFailure { retries_max } => {
            !container.is_stopped_by_user
                && container.code != 0
                && retries_max.is_none_or(|max| container.restarts < max.get())
        }
    };
    container.has_run && is_allowed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(text: &str) -> Policy {
        let (name, max) = text.split_once(':').unwrap_or((text, "0"));
        Policy::parse(name, max.parse().unwrap()).unwrap()
    }

    #[test]
    fn policies_are_parsed_with_dockers_error_messages() {
        let max = NonZeroU32::new(3);
        assert_eq!(policy(""), Policy::No);
        assert_eq!(policy("on-failure"), Policy::OnFailure { retries_max: None });
        assert_eq!(policy("on-failure:3"), Policy::OnFailure { retries_max: max });
        for (name, max, expected) in [
            ("always", 1, "maximum retry count can only be used with 'on-failure'"),
            ("no", -1, "maximum retry count can only be used with 'on-failure' and cannot be negative"),
            ("on-failure", -1, "maximum retry count cannot be negative"),
            (
                "often",
                0,
                "unknown policy 'often'; use one of 'no', 'always', 'on-failure', or 'unless-stopped'",
            ),
        ] {
            let error = Policy::parse(name, max).unwrap_err();
            assert_eq!(error.to_string(), format!("invalid restart policy: {expected}"));
        }
    }

    #[test]
    fn signals_of_users_have_the_same_effect_as_in_docker() {
        use UserAction::{Signalled, Stopped};
        let hup = "HUP".parse().unwrap();
        for (signal, stop_signal, expected) in [
            (Signal::KILL, None, Stopped),
            (hup, None, Stopped),
            (hup, Some(Signal::TERM), Signalled),
            (Signal::TERM, Some(Signal::TERM), Stopped),
            (Signal::KILL, Some(Signal::TERM), Stopped),
        ] {
            assert_eq!(UserAction::from_signal(signal, stop_signal), expected, "{signal:?} {stop_signal:?}");
        }
    }

    #[test]
    fn policy_decides_after_an_exit() {
        use UserAction::{Signalled, Stopped, Untouched};
        for (text, code, user_action, restarts, expected) in [
            ("no", 1, Untouched, 0, false),
            ("always", 0, Untouched, 0, true),
            ("always", 0, Signalled, 0, true),
            ("always", 137, Stopped, 0, false),
            ("unless-stopped", 0, Untouched, 9, true),
            ("unless-stopped", 0, Signalled, 0, false),
            ("unless-stopped", 143, Stopped, 0, false),
            ("on-failure", 0, Untouched, 0, false),
            ("on-failure", 1, Untouched, 1000, true),
            ("on-failure:2", 1, Untouched, 1, true),
            ("on-failure:2", 1, Untouched, 2, false),
            ("on-failure", 137, Stopped, 0, false),
        ] {
            let run = FinishedRun { code, duration: Duration::ZERO, user_action, restarts, backoff: None };
            assert_eq!(restart_backoff(policy(text), &run).is_some(), expected, "{text} {run:?}");
        }
    }

    #[test]
    fn backoff_doubles_to_a_minute_and_is_reset_by_a_long_run() {
        let mut backoff = None;
        let mut backoffs = Vec::new();
        for seconds in [0, 0, 9, 10, 0, 3600] {
            let run = FinishedRun {
                code: 1,
                duration: Duration::from_secs(seconds),
                user_action: UserAction::Untouched,
                restarts: 0,
                backoff,
            };
            backoff = restart_backoff(Policy::Always, &run);
            backoffs.push(backoff.unwrap().as_millis());
        }
        assert_eq!(backoffs, [100, 200, 400, 100, 200, 100]);

        let run = FinishedRun {
            code: 1,
            duration: Duration::ZERO,
            user_action: UserAction::Untouched,
            restarts: 0,
            backoff: Some(Duration::from_secs(45)),
        };
        assert_eq!(restart_backoff(Policy::Always, &run), Some(BACKOFF.max));
    }

    #[test]
    fn policy_decides_when_the_daemon_starts() {
        for (text, has_run, code, is_stopped_by_user, expected) in [
            ("no", true, 1, false, false),
            ("always", true, 0, true, true),
            ("always", false, 0, false, false),
            ("unless-stopped", true, 0, false, true),
            ("unless-stopped", true, 0, true, false),
            ("on-failure", true, 1, false, true),
            ("on-failure", true, 0, false, false),
            ("on-failure", true, 143, true, false),
            ("on-failure:3", true, 1, false, false),
        ] {
            let container = ExitedContainer { has_run, code, is_stopped_by_user, restarts: 3 };
            assert_eq!(starts_with_daemon(policy(text), &container), expected, "{text} {container:?}");
        }
    }
}
