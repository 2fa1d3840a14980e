//! The content of a secret or a config, of a stack or of a build.

use engine_json::{Driver, Labels, SecretData, SecretSpec};

/// The content and the labels of a secret or a config.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretContent {
    pub data: Vec<u8>,
    /// The labels, including that of the stack.
    pub labels: Labels,
    /// The driver that expands templates; they are not expanded if it is empty.
    pub template_driver: String,
}

impl SecretContent {
    /// Returns the spec of a secret or config with this content.
    pub fn to_spec(&self, name: &str) -> SecretSpec {
        let Self { data, labels, template_driver } = self.clone();
        let templating =
            (!template_driver.is_empty()).then(|| Driver { name: template_driver, options: Labels::new() });
        SecretSpec { name: name.to_owned(), labels, data: SecretData(data), driver: None, templating }
    }
}

impl std::fmt::Debug for SecretContent {
    /// Omits the data, which may be secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { data, labels, template_driver } = self;
        write!(f, "SecretContent({} bytes, {labels:?}, {template_driver:?})", data.len())
    }
}
