//! LLB definitions that stand for results. buildx passes that of one target as an input of the next, without interpreting it.

use buildkit_wire::{Definition, Empty, Encoded, Input, Op, SourceOp};
use image::Digest;

const SCHEME: &str = "drover-result://";

pub(crate) fn of_result(id: &str) -> Definition {
    let source = Some(SourceOp { identifier: format!("{SCHEME}{id}") });
    let Encoded(source) = Encoded::of(&Op { inputs: Vec::new(), source });
    let digest = Digest::of(&source).to_string();
    let Encoded(terminal) = Encoded::of(&Op { inputs: vec![Input { digest: digest.clone() }], source: None });
    // buildx takes a definition without metadata for absent.
    Definition { ops: vec![source, terminal], metadata: [(digest, Empty {})].into() }
}

/// Returns the id of the result, or `None` for any other graph.
pub(crate) fn result_id(definition: &Definition) -> Option<String> {
    first_source(definition).filter(|_| definition.ops.len() == 2)?.strip_prefix(SCHEME).map(str::to_owned)
}

/// Returns `true` if the graph starts from a git repository or a download.
pub(crate) fn is_remote_source(definition: &Definition) -> bool {
    first_source(definition)
        .is_some_and(|source| matches!(source.split_once("://"), Some(("git" | "http" | "https", _))))
}

fn first_source(definition: &Definition) -> Option<String> {
    Some(Encoded(definition.ops.first()?.clone()).parse::<Op>().ok()?.source?.identifier)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unchanged_definition_stands_for_a_result() {
        let mut definition = of_result("a/1");
        assert_eq!(result_id(&definition).unwrap(), "a/1");

        definition.ops.push(definition.ops[1].clone());

        assert_eq!(result_id(&definition), None);
    }
}
