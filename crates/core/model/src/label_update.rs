//! Updates of the labels of the cluster: a setting changes only by a request that names it.

use std::collections::BTreeMap;

use crate::Labels;

/// What a request says about the labels of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LabelUpdate {
    /// The labels of a client that may know no settings. Absent settings are kept, and an empty value removes one. The
    /// other labels are replaced, unless the request has no label at all.
    Partial(Labels),
    /// The labels of a client that has edited the current ones, and thus names a setting also by omitting it.
    Complete(Labels),
    /// The labels to set, and those to remove.
    Patch(BTreeMap<String, Option<String>>),
}

impl LabelUpdate {
    /// Returns the labels after the update.
    pub fn apply(self, current: &Labels) -> Labels {
        let mut next = current.clone();
        match self {
            Self::Complete(labels) => next = labels,
            Self::Partial(labels) => {
                next.retain(|name, _| label::is_setting(name) || labels.is_empty());
                next.extend(labels);
                // An empty value that is stored already was only read and sent back.
                next.retain(|name, text| {
                    !text.is_empty()
                        || !label::is_setting(name)
                        || current.get(name).is_some_and(String::is_empty)
                });
            }
            Self::Patch(changes) => {
                next.retain(|name, _| !changes.contains_key(name));
                next.extend(changes.into_iter().filter_map(|(name, text)| Some((name, text?))));
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::LabelUpdate::{Complete, Partial, Patch};
    use super::*;

    fn labels(text: &str) -> Labels {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
    }

    #[test]
    fn setting_changes_only_by_a_request_that_names_it() {
        for (current, update, expected) in [
            ("a=1 drover.x=1", Partial(labels("")), "a=1 drover.x=1"),
            ("a=1 drover.x=1", Partial(labels("b=")), "b= drover.x=1"),
            ("drover-hold-format=true", Partial(labels("b=1")), "b=1 drover-hold-format=true"),
            ("drover.x=1 drover.y=1", Partial(labels("drover.x= drover.z=")), "drover.y=1"),
            ("drover.x=", Partial(labels("drover.x=")), "drover.x="),
            ("drover.x=1", Complete(labels("")), ""),
            ("drover.x=1", Complete(labels("drover.x=")), "drover.x="),
            ("a=1 drover.x=1 drover.y=1", Patch([("drover.x".into(), None)].into()), "a=1 drover.y=1"),
        ] {
            assert_eq!(update.clone().apply(&labels(current)), labels(expected), "{update:?}");
        }
    }
}
