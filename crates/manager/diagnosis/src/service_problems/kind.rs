//! The kinds of problems, as the API names them.

pub(crate) const CONTAINER_PAUSED: &str = "container-paused";
pub(crate) const CRASH_LOOP: &str = "crash-loop";
pub(crate) const DEPENDENCY_BLOCKED: &str = "dependency-blocked";
pub(crate) const DUPLICATE_VOLUME: &str = "duplicate-volume";
pub(crate) const IMAGE_LOST: &str = "image-lost";
pub(crate) const IMAGE_SINGLE_COPY: &str = "image-single-copy";
pub(crate) const IMAGE_UNAVAILABLE: &str = "image-unavailable";
pub(crate) const JOB_FAILED: &str = "job-failed";
pub(crate) const NOT_LISTENING: &str = "not-listening";
pub(crate) const NOT_RESTARTED: &str = "not-restarted";
pub(crate) const OUT_OF_MEMORY: &str = "out-of-memory";
pub(crate) const OVERLOADED: &str = "overloaded";
pub(crate) const PORT_UNAVAILABLE: &str = "port-unavailable";
pub(crate) const REQUESTS_FAILING: &str = "requests-failing";
pub(crate) const RUN_SKIPPED: &str = "run-skipped";
pub(crate) const START_FAILED: &str = "start-failed";
pub(crate) const START_STALLED: &str = "start-stalled";
pub(crate) const UNHEALTHY: &str = "unhealthy";
pub(crate) const UNSCHEDULABLE: &str = "unschedulable";
pub(crate) const UPDATE_PAUSED: &str = "update-paused";
pub(crate) const VOLUME_UNAVAILABLE: &str = "volume-unavailable";
