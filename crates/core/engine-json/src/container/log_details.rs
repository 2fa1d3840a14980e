//! The attributes of log lines, which `docker logs --details` prints.

use std::fmt::Write;

use crate::Labels;
use regex_lite::Regex;

use crate::container::LogConfig;

/// A log option whose value is not a regular expression.
#[derive(Debug, thiserror::Error)]
#[error("invalid value for '{key}': {text}: {reason}")]
pub struct InvalidLogExpression {
    key: &'static str,
    text: String,
    reason: regex_lite::Error,
}

impl LogConfig {
    /// Returns the labels and environment variables that the options `labels`, `env`, `labels-regex` and `env-regex`
    /// select. An invalid expression selects nothing.
    pub fn attributes(&self, labels: &Labels, env: &[String]) -> Labels {
        let variables = env.iter().filter_map(|pair| pair.split_once('='));
        let labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let (selects_label, selects_variable) = (self.selector("labels"), self.selector("env"));
        let selected = labels
            .filter(|(name, _)| selects_label(name))
            .chain(variables.filter(|(name, _)| selects_variable(name)));
        selected.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Validates the options `labels-regex` and `env-regex`.
    pub fn validate_expressions(&self) -> Result<(), InvalidLogExpression> {
        ["labels-regex", "env-regex"].iter().try_for_each(|key| {
            let text = self.option(key);
            Regex::new(text).map(drop).map_err(|reason| InvalidLogExpression {
                key,
                text: text.to_owned(),
                reason,
            })
        })
    }

    /// Returns the attributes in the form that `docker logs --details` prints before each line.
    pub fn details(&self, labels: &Labels, env: &[String]) -> String {
        LogConfig::format_details(&self.attributes(labels, env))
    }

    /// Formats attributes for `docker logs --details`.
    pub fn format_details(attributes: &Labels) -> String {
        let pairs =
            attributes.iter().map(|(name, value)| format!("{}={}", query_escape(name), query_escape(value)));
        pairs.collect::<Vec<_>>().join(",")
    }

    /// Returns a predicate for the names that an option lists, or that its regular expression matches.
    fn selector(&self, key: &str) -> impl Fn(&str) -> bool {
        let expression = Some(self.option(&format!("{key}-regex"))).filter(|text| !text.is_empty());
        let (listed, expression) = (self.option(key), expression.and_then(|text| Regex::new(text).ok()));
        move |name| {
            let is_listed = !name.is_empty() && listed.split(',').any(|listed| listed.trim() == name);
            is_listed || expression.as_ref().is_some_and(|expression| expression.is_match(name))
        }
    }

    fn option(&self, key: &str) -> &str {
        self.config.get(key).map_or("", String::as_str)
    }
}

/// Encodes a text for the query component of a URL.
fn query_escape(text: &str) -> String {
    let mut escaped = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => escaped.push(byte.into()),
            b' ' => escaped.push('+'),
            other => {
                let _ = write!(escaped, "%{other:02X}");
            }
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regular_expressions_select_labels_and_variables() {
        let labels: Labels = [("com.a".into(), "1".into()), ("org.com".into(), "2".into())].into();
        let config = [("labels-regex".into(), "^com[.]".into()), ("env-regex".into(), "OD".into())].into();

        let details =
            LogConfig { kind: String::new(), config }.details(&labels, &["MODE=x".into(), "A=OD".into()]);

        assert_eq!(details, "MODE=x,com.a=1");
    }

    #[test]
    fn details_are_selected_by_driver_options() {
        let labels: Labels = [("tier", "front end"), ("team", "a&b"), ("other", "x")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let env = ["PATH=/bin", "MODE=dev=1", "EMPTY"].map(str::to_owned);
        for (named_labels, named_env, expected) in [
            ("", "", ""),
            ("tier,team", "", "team=a%26b,tier=front+end"),
            ("missing, tier", "MODE,EMPTY", "MODE=dev%3D1,tier=front+end"),
        ] {
            let config = [("labels", named_labels), ("env", named_env)]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into();
            let log = LogConfig { kind: "json-file".to_owned(), config };
            assert_eq!(log.details(&labels, &env), expected);
        }
    }
}
