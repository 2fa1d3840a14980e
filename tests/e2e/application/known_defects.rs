//! The violations that Drover is known to have. Delete an entry together with its defect.
//!
//! An entry tolerates one violation. The scenario continues, and all else is judged.

use super::model::Model;
use super::step::Step;
use super::violation::Violation;

pub struct KnownDefect {
    pub description: &'static str,
    matches: fn(&Model, Step, &Violation) -> bool,
}

const KNOWN_DEFECTS: &[KnownDefect] = &[KnownDefect {
    description: "an edit in another checkout does not reach a writable mount of the first one on the server",
    matches: |model, _, violation| {
        let Violation::WrongVersion { file, expected, served: Some(served) } = *violation else {
            return false;
        };
        // `.:/app` includes the configuration, even if that has a read-only mount too.
        let is_writable = (file != "secret" && model.project.mounts_code)
            || (file == "configuration" && model.project.has_writable_configuration);
        is_writable && mounts_checkout(model) && model.checkout > 0 && served < expected
    },
}];

/// Returns the defect that explains a violation. The model is that after the step.
pub fn find(model: &Model, step: Step, violation: &Violation) -> Option<&'static KnownDefect> {
    KNOWN_DEFECTS.iter().find(|defect| (defect.matches)(model, step, violation))
}

/// Returns `true` if writable mounts are directories of the first checkout, and not volumes.
fn mounts_checkout(model: &Model) -> bool {
    model.project.is_on_server && !model.project.has_deploy_role
}
