//! The variables that the cluster keeps for a stack.

use std::collections::BTreeMap;
use std::fmt;

use crate::Invalid;

/// The variables that replace the `.env` of a stack's project. Their values are literal, and are never printed.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct StackVariables {
    pub values: BTreeMap<String, String>,
    /// The group that could read the imported `.env`, and can read mounts of the variables. It is `u32::MAX`, which
    /// is the id of no group, if everybody could. Absent if the variables come from no `.env`.
    pub env_file_group: Option<u32>,
}

impl StackVariables {
    /// The maximum size of all names and values. Each deployment writes them again, with the record of the stack.
    pub const BYTES_MAX: usize = 256 << 10;

    /// Returns `true` for a variable of Compose itself. These select the files and the stack, so they are needed before
    /// the variables of a stack can be read.
    pub fn is_reserved(name: &str) -> bool {
        name.starts_with("COMPOSE_")
    }

    /// Returns `true` for a name that an env file can have.
    pub fn is_name(name: &str) -> bool {
        !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_.-:[]".contains(c))
    }

    pub fn size_bytes(&self) -> usize {
        self.values.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        for (name, value) in &self.values {
            // An invalid name may be a part of a password, and errors are in the audit log.
            if !Self::is_name(name) {
                return Err(Invalid::because("the name of a variable has only letters, digits and _.-:[]"));
            }
            if Self::is_reserved(name) {
                return Err(Invalid::because(format!(
                    "{name} cannot be stored: set COMPOSE_* in the environment of the command, or use its flags"
                )));
            }
            if value.contains('\0') {
                return Err(Invalid::because(format!("the value of {name} has a null character")));
            }
        }
        if self.size_bytes() > Self::BYTES_MAX {
            return Err(Invalid::because(format!(
                "the variables of a stack may take {} KiB: move large values into secrets",
                Self::BYTES_MAX >> 10
            )));
        }
        Ok(())
    }
}

impl fmt::Debug for StackVariables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variable(name: &str, value: &str) -> StackVariables {
        StackVariables { values: [(name.to_owned(), value.to_owned())].into(), env_file_group: None }
    }

    #[test]
    fn any_text_is_a_value_and_names_are_those_of_env_files() {
        for (name, value, is_valid) in [
            ("A", "", true),
            ("Section:Key", "$a '\"\n#", true),
            ("", "1", false),
            ("A B", "1", false),
            ("A=B", "1", false),
            ("COMPOSE_FILE", "a.yaml", false),
            ("A", "\0", false),
        ] {
            assert_eq!(variable(name, value).validate().is_ok(), is_valid, "{name}");
        }
    }

    #[test]
    fn variables_of_a_stack_are_limited_in_size() {
        let value = "x".repeat(StackVariables::BYTES_MAX - 1);

        assert_eq!(variable("A", &value).validate(), Ok(()));
        assert!(variable("AB", &value).validate().unwrap_err().to_string().contains("256 KiB"));
    }

    #[test]
    fn values_are_never_printed() {
        assert_eq!(format!("{:?}", variable("KEY", "hunter2")), r#"["KEY"]"#);
    }
}
