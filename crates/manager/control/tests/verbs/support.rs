//! A cluster with a single manager. The planner does not run, so tests write the allocated values themselves.

use model::ServiceSpec;
pub use test_manager::TestManager as Cluster;
use testkit::notation;

/// Returns the spec described in the notation, such as `web x3 publish=80:8080`.
pub fn spec(words: &str) -> ServiceSpec {
    notation::service(words).spec
}
