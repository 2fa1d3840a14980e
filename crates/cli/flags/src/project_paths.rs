//! The list in the label [`label::PROJECT_PATHS`], which only clients use.

use std::collections::BTreeMap;

/// Returns the escaped items of the list, or `None` without the label.
pub fn items(labels: &BTreeMap<String, String>) -> Option<Vec<String>> {
    Some(label::PROJECT_PATHS.text_in(labels)?.split(',').map(str::to_owned).collect())
}
