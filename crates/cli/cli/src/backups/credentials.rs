//! Files with credentials for S3: those of the AWS CLI, rclone and s3cmd, environment files and shell scripts.
//!
//! Errors quote nothing of a file, since any line may be a secret.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};

const DEFAULT_PROFILE: &str = "default";

/// The settings of one profile.
pub(super) struct Credentials {
    pub access_key_id: String,
    pub secret_access_key: String,
    pub endpoint: Option<String>,
    pub region: Option<String>,
}

impl Credentials {
    /// Parses the default profile, or the only one.
    pub fn parse(text: &str) -> Result<Self> {
        let profiles = profiles(text);
        ensure!(
            profiles.len() <= 1 || profiles.contains_key(DEFAULT_PROFILE),
            "it has several profiles, and none is [default]: copy one to a file of its own"
        );
        let profile = profiles.get(DEFAULT_PROFILE).or_else(|| profiles.values().next());
        let value = |keys: &[&str]| keys.iter().find_map(|key| profile?.get(*key).cloned());
        ensure!(
            value(&["session_token"]).is_none(),
            "it has a session token, and backups would fail once that expires: create a permanent access key"
        );
        Ok(Self {
            access_key_id: value(&["access_key_id", "access_key"])
                .context("it has no line AWS_ACCESS_KEY_ID=…")?,
            secret_access_key: value(&["secret_access_key", "secret_key"])
                .context("it has no line AWS_SECRET_ACCESS_KEY=…")?,
            endpoint: value(&["endpoint_url_s3", "endpoint_url", "endpoint"]),
            region: value(&["region", "default_region"]),
        })
    }
}

/// Returns the values of each profile, by keys in lower case without `aws_`.
fn profiles(text: &str) -> BTreeMap<&str, BTreeMap<String, String>> {
    let mut profiles: BTreeMap<&str, BTreeMap<String, String>> = BTreeMap::new();
    let mut profile = DEFAULT_PROFILE;
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            profile = name.trim_start_matches("profile ").trim();
        } else if let Some((key, value)) = line.split_once('=')
            && let Some(key) = key.split_whitespace().next_back()
            && let Some(value) = unquote(value.trim()).filter(|value| !value.is_empty())
        {
            let key = key.to_ascii_lowercase().trim_start_matches("aws_").to_owned();
            profiles.entry(profile).or_default().insert(key, value.to_owned());
        }
    }
    profiles
}

/// Returns a value without its quotes, and without the comment after it.
fn unquote(value: &str) -> Option<&str> {
    match value.chars().next()? {
        quote @ ('"' | '\'') => value.split(quote).nth(1),
        _ => value.split_whitespace().next(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn way_of_saving_credentials_does_not_change_them() {
        for text in [
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=a/b+#=\nAWS_SESSION_TOKEN=",
            "#!/bin/sh\nexport AWS_ACCESS_KEY_ID=\"id\" # prod\nexport\tAWS_SECRET_ACCESS_KEY='a/b+#=';\n",
            "[default]\r\naws_access_key_id = id ; prod\r\naws_secret_access_key = a/b+#=\r\n[a]\r\naws_access_key_id = b",
            "# access_key_id = old\n[remote]\ntype = s3\naccess_key_id = id\nsecret_access_key = a/b+#=\n",
        ] {
            let credentials = Credentials::parse(text).unwrap();

            assert_eq!(
                [credentials.access_key_id, credentials.secret_access_key],
                ["id", "a/b+#="],
                "{text}"
            );
        }
    }

    #[test]
    fn errors_name_the_defect_and_no_secret() {
        for (text, expected) in [
            ("hunter2", "no line AWS_ACCESS_KEY_ID"),
            ("AWS_ACCESS_KEY_ID=hunter2\nAWS_SECRET_ACCESS_KEY=''", "no line AWS_SECRET_ACCESS_KEY"),
            ("[a]\naccess_key=hunter2\n[b]\nsecret_key=hunter2", "several profiles"),
            ("aws_session_token=hunter2", "session token"),
        ] {
            let message = Credentials::parse(text).err().unwrap().to_string();

            assert!(message.contains(expected) && !message.contains("hunter2"), "{message}");
        }
    }
}
