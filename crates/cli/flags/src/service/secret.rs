//! `--secret` and `--config`, in short and long syntax. The caller adds the ids.

use crate::text::split_commas;
use crate::{InvalidFlag, Result, refuse};
use engine_json::{ConfigReference, FileTarget, SecretReference};

/// The default file mode, as in Docker: everybody may read the file.
const DEFAULT_MODE: u32 = 0o444;

/// Parses one `--secret`.
pub(crate) fn secret(text: &str) -> Result<SecretReference> {
    let (secret_name, file) = parse(text)?;
    Ok(SecretReference { file: Some(file), secret_id: String::new(), secret_name })
}

/// Parses one `--config`.
pub(crate) fn config(text: &str) -> Result<ConfigReference> {
    let (config_name, file) = parse(text)?;
    Ok(ConfigReference { file: Some(file), config_name, ..ConfigReference::default() })
}

/// Parses `NAME`, or `source=,target=,uid=,gid=,mode=`.
fn parse(text: &str) -> Result<(String, FileTarget)> {
    let mut file = FileTarget { name: String::new(), uid: "0".into(), gid: "0".into(), mode: DEFAULT_MODE };
    let mut source = String::new();
    let fields = split_commas(text)?;
    match &fields[..] {
        [name] if !name.contains('=') => source.clone_from(name),
        fields => {
            for field in fields {
                set(&mut source, &mut file, field)?;
            }
        }
    }
    if source.is_empty() {
        return refuse("source is required");
    }
    if file.name.is_empty() {
        file.name.clone_from(&source);
    }
    Ok((source, file))
}

fn set(source: &mut String, file: &mut FileTarget, field: &str) -> Result<()> {
    let Some((key, value)) = field.split_once('=').filter(|(key, _)| !key.is_empty()) else {
        return refuse(format!("invalid field '{field}' must be a key=value pair"));
    };
    match key.to_ascii_lowercase().as_str() {
        "source" | "src" => value.clone_into(source),
        "target" => value.clone_into(&mut file.name),
        "uid" => value.clone_into(&mut file.uid),
        "gid" => value.clone_into(&mut file.gid),
        "mode" => file.mode = mode(value)?,
        _ => return refuse(format!("invalid field key {key}: use source, target, uid, gid or mode")),
    }
    Ok(())
}

/// Parses permission bits as Go parses a number: octal if it starts with `0`.
fn mode(text: &str) -> Result<u32> {
    let parsed = match text.strip_prefix('0') {
        Some(digits) if !digits.is_empty() => u32::from_str_radix(digits.trim_start_matches(['o', 'O']), 8),
        _ => text.parse(),
    };
    parsed
        .map_err(|_| InvalidFlag::new(format!("invalid mode specified: {text}: expected bits such as 0440")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: Result<(&str, &str, &str, &str, u32), &str>) {
        let parsed = parse(text).map_err(|error| error.to_string());
        let parsed = parsed.as_ref().map_err(String::as_str).map(|(source, file)| {
            (source.as_str(), file.name.as_str(), file.uid.as_str(), file.gid.as_str(), file.mode)
        });
        assert_eq!(parsed, expected, "{text}");
    }

    #[test]
    fn short_and_long_syntax_match_docker() {
        check("key", Ok(("key", "key", "0", "0", 0o444)));
        check("source=key", Ok(("key", "key", "0", "0", 0o444)));
        check("src=key,target=/etc/key,uid=33,gid=34,mode=0400", Ok(("key", "/etc/key", "33", "34", 0o400)));
        check("source=key,MODE=288", Ok(("key", "key", "0", "0", 0o440)));
        check("target=x", Err("source is required"));
        check("source=key,x", Err("invalid field 'x' must be a key=value pair"));
        check("source=key,x=y", Err("invalid field key x: use source, target, uid, gid or mode"));
        check("source=key,mode=0999", Err("invalid mode specified: 0999: expected bits such as 0440"));
    }
}
