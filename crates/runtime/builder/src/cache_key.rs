//! Keys of the build cache: digests over everything that the result of a step depends on.

use image::Digest;
use serde_json::{Value, json};

use crate::stage::StageState;

/// Changes whenever steps produce other layers from equal inputs, so that earlier entries are not used.
const VERSION: u32 = 4;

/// Returns the key of a step that executes on the files of `stage`.
///
/// Neither the previous key nor the layers would do alone: a step may change only a cache mount, and one that is
/// repeated may write other files.
pub(crate) fn step(stage: &StageState, inputs: &Value) -> Digest {
    let key = json!({
        "version": VERSION,
        "platform": stage.platform.to_string(),
        "previous": stage.steps.last().map(|step| step.key),
        "layers": stage.diff_ids(),
        "inputs": inputs,
    });
    Digest::of(scoped(stage, key).to_string().as_bytes())
}

/// Makes the key of a step or a cache mount differ from those of other stacks, and from those of administrators.
pub(crate) fn scoped(stage: &StageState, key: Value) -> Value {
    match &stage.cache_stack {
        Some(stack) => json!({ "stack": stack, "key": key }),
        None => key,
    }
}

/// Returns the key of an instruction that has changed only the configuration of `stage`. The cache has its time. Later
/// steps depend on the part of the configuration that they see, and not on this key.
pub(crate) fn config_step(stage: &StageState, text: &str) -> Digest {
    step(stage, &json!({ "instruction": text, "config": stage.config.config }))
}
