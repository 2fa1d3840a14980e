//! Conversion of enums.

use model::{ForwardingMode, LabelFormat, ProxyProtocolVersion, RunState, SkipReason, StopReason};

use crate::field::{Choice, Field, convert_enum};
use crate::{Error, pb};

/// Converts between a type and an enum of the protocol, from a list with the value for each variant of that enum.
///
/// Decoding refuses the variant after `except`.
macro_rules! mapped_enums {
    ($($name:ident for $model:ty {
        $($variant:ident => $($value:ident)::+ $(($inner:path))?),* $(,)?
    } $(except $refused:ident)?;)*) => {$(
        impl From<$model> for pb::$name {
            fn from(value: $model) -> Self {
                match value {
                    $($($value)::+ $(($inner))? => Self::$variant),*
                }
            }
        }

        impl Field<i32> for $model {
            fn encode(&self) -> i32 {
                pb::$name::from(*self).into()
            }

            fn decode(number: i32) -> Result<Self, Error> {
                convert_enum(number, "")
            }
        }

        impl Choice for $model {
            fn from_number(number: i32) -> Option<Self> {
                match pb::$name::try_from(number).ok()? {
                    $(pb::$name::$refused => None,)?
                    $(pb::$name::$variant => Some($($value)::+ $(($inner))?)),*
                }
            }
        }
    )*};
}

/// Converts between enums that have the same name and variants in `model` and in the protocol.
macro_rules! enums {
    ($($name:ident { $($variant:ident),* $(,)? })*) => {
        mapped_enums! {
            $($name for model::$name { $($variant => model::$name::$variant),* } except Unspecified;)*
        }
    };
}

enums! {
    AppArmor { Default, Disabled }
    Availability { Active, Pause, Drain }
    BlockReason {
        NotStarted, NotHealthy, NotCompleted, NotUpdated, Failed, Paused, RolledBack, Missing, Cancelled,
        NotDeployed, StillRunning,
    }
    EncryptionPhase { Prepared, Probing, Sending, Enforced }
    EndCause {
        Exit, OutOfMemory, Unhealthy, ImageUnavailable, NotExecutable, UnknownUser, MissingBindSource,
        HostPortInUse, StartFailed, User, Cluster, Fenced, HostShutdown, CredentialsRefused,
    }
    EndpointMode { Vip, Dnsrr }
    FailureAction { Pause, Continue, Rollback }
    FailureCause { Unknown, Dependency, Paused, RolledBack, Image, Tasks, JobStopped }
    NodeState { Unknown, Down, Ready, Disconnected }
    Protocol { Tcp, Udp, Sctp }
    PublishMode { Ingress, Host }
    ReleaseFailureAction { Pause, Rollback }
    ReleaseState { Queued, Running, Succeeded, Failed, Cancelled, Superseded }
    Takeover { Lossless, Changed, Removed, MigrationChanged, MigrationRemoved }
    StepAction { Create, Update, Keep, Remove, Cancel }
    RestartCondition { None, OnFailure, Any }
    RevisionAction { Create, Update, Rollback, AutomaticRollback, Remove, Prune }
    RevisionOutcome { Pending, Succeeded, Failed, Superseded }
    Role { Worker, Manager }
    SecretKind { Secret, Config }
    CheckFailure { Overloaded, Unresponsive, Unhealthy, Restarting }
    StopCause { User, Cluster, Withdrawn, Abandoned, Autoscaler }
    TunnelImplementation { Kernel, UserSpace }
    UserRole { View, Deploy, Admin }
    UpdateOrder { StopFirst, StartFirst }
    UpdateState { Updating, Paused, Completed, RollbackStarted, RollbackPaused, RollbackCompleted }
    VerdictState { Collecting, Due, TooLittleEvidence, Passed, Worse }
}

mapped_enums! {
    PortTraffic for ForwardingMode {
        Bytes => ForwardingMode::Bytes,
        Http => ForwardingMode::Http,
        ProxyV1 => ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V1),
        ProxyV2 => ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V2),
    };
    RouteFormat for Option<LabelFormat> {
        None => None,
        Drover => Some(LabelFormat::Drover),
        Traefik => Some(LabelFormat::Traefik),
    };
    RunState for RunState {
        Queued => RunState::Queued,
        Running => RunState::Running,
        Completed => RunState::Completed,
        Failed => RunState::Failed,
        StoppingTimeLimit => RunState::Stopping(StopReason::TimeLimit),
        StoppingReplaced => RunState::Stopping(StopReason::Replaced),
        StoppedTimeLimit => RunState::Stopped(StopReason::TimeLimit),
        StoppedReplaced => RunState::Stopped(StopReason::Replaced),
        SkippedOverlap => RunState::Skipped(SkipReason::Overlap),
        SkippedQueueFull => RunState::Skipped(SkipReason::QueueFull),
        SkippedDeadline => RunState::Skipped(SkipReason::Deadline),
        SkippedMissed => RunState::Skipped(SkipReason::Missed),
        SkippedSuperseded => RunState::Skipped(SkipReason::Superseded),
        SkippedPaused => RunState::Skipped(SkipReason::Paused),
    };
}

impl From<model::TaskState> for pb::TaskState {
    fn from(state: model::TaskState) -> Self {
        use model::TaskState as State;
        match state {
            State::New => Self::New,
            State::Pending => Self::Pending,
            State::Assigned => Self::Assigned,
            State::Accepted => Self::Accepted,
            State::Preparing => Self::Preparing,
            State::Ready => Self::Ready,
            State::Starting => Self::Starting,
            State::Running => Self::Running,
            State::Complete => Self::Complete,
            State::Shutdown => Self::Shutdown,
            State::Failed => Self::Failed,
            State::Rejected => Self::Rejected,
            State::Remove => Self::Remove,
            State::Orphaned => Self::Orphaned,
        }
    }
}

impl Choice for model::TaskState {
    fn from_number(number: i32) -> Option<Self> {
        u16::try_from(number).ok().and_then(Self::from_number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_states_have_the_same_numbers_on_the_wire() {
        for state in model::TaskState::ALL {
            assert_eq!(i32::from(pb::TaskState::from(state)), i32::from(state as u16));
        }
    }

    #[test]
    fn unspecified_and_unknown_numbers_are_refused() {
        assert_eq!(<model::Role as Choice>::from_number(0), None);
        assert_eq!(<model::Role as Choice>::from_number(3), None);
        assert_eq!(<model::TaskState as Choice>::from_number(1), None);
        assert_eq!(<model::TaskState as Choice>::from_number(-1), None);
    }
}
