//! The DNS names whose address records follow the nodes; an extension to Docker's API.

use serde::{Deserialize, Serialize};

/// A name with its records.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DnsNameSummary {
    pub name: String,
    /// The name of the secret with the settings of its provider.
    pub secret: String,
    /// `pending`, `current`, `failing`, or `suspended` after a restore.
    pub status: String,
    /// The reason why it is failing.
    pub error: String,
    /// The addresses of nodes that have a record.
    pub addresses: Vec<String>,
    /// The addresses of the other records, which are never changed.
    pub foreign_addresses: Vec<String>,
}

/// The response to a request that adds a name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DnsNameAdded {
    /// The name as it is stored.
    pub name: String,
    /// What keeps its records from following the nodes.
    pub warnings: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_fields_are_written() {
        let text = serde_json::to_string(&(DnsNameSummary::default(), DnsNameAdded::default())).unwrap();

        assert_eq!(
            text,
            r#"[{"Name":"","Secret":"","Status":"","Error":"","Addresses":[],"ForeignAddresses":[]},{"Name":"","Warnings":[]}]"#
        );
    }
}
