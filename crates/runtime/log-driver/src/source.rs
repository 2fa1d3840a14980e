//! The container whose log is forwarded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::InvalidOption;

/// The budget of the template of a tag.
const TEMPLATE_BYTES_MAX: usize = 1 << 20;
const TEMPLATE_STEPS_MAX: usize = 10_000;
/// The maximum length of a tag, which each message repeats.
const TAG_BYTES_MAX: usize = 4096;

/// What messages say about their container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub id: String,
    /// The name, without a leading slash.
    pub name: String,
    pub image_id: String,
    pub image_name: String,
    pub command: Vec<String>,
    /// The time of the creation, in the format of RFC 3339.
    pub created: String,
    /// The name of the host, not that of the container.
    pub hostname: String,
    /// The labels and environment variables that the options select.
    pub attributes: BTreeMap<String, String>,
    /// The expanded option `tag`.
    pub tag: String,
}

impl Source {
    /// The template of the tag if no option sets one.
    pub const DEFAULT_TAG: &str = "{{.ID}}";

    /// Expands the template of a tag, with the fields that Docker provides.
    pub fn expand_tag(
        &self,
        template: &str,
        labels: &BTreeMap<String, String>,
        env: &[String],
    ) -> Result<String, InvalidOption> {
        let (program, args) =
            self.command.split_first().map_or(("", &[][..]), |(program, args)| (program.as_str(), args));
        // In Docker this is a method with an argument.
        let template = template.replace(".ExtraAttributes nil", ".ExtraAttributes");
        let labels = with_used_keys(labels, &template, ".ContainerLabels.");
        let attributes = with_used_keys(&self.attributes, &template, ".ExtraAttributes).");
        let fields = json!({
            "ID": self.short_id(), "FullID": self.id, "ContainerID": self.id,
            "Name": self.name, "ContainerName": format!("/{}", self.name),
            "ImageID": format::short_id(&self.image_id), "ImageFullID": self.image_id, "ContainerImageID": self.image_id,
            "ImageName": self.image_name, "ContainerImageName": self.image_name,
            "Command": self.command.join(" "), "ContainerEntrypoint": program, "ContainerArgs": args,
            "ContainerCreated": self.created, "ContainerLabels": labels, "ContainerEnv": env,
            "Hostname": self.hostname, "DaemonName": "docker", "ExtraAttributes": attributes,
        });
        let budget = format::Budget::new(TEMPLATE_BYTES_MAX, TEMPLATE_STEPS_MAX);
        let tag = format::expand(&template, &fields, &|_, _| None, &budget);
        let tag = tag.map_err(|error| InvalidOption(format!("invalid value for 'tag': {error}")))?;
        // What `index` prints for a missing label.
        let mut tag = tag.replace("<no value>", "");
        // The tag of a daemon, such as `{{.Command}}`, must not keep a container from starting.
        tag.truncate(tag.floor_char_boundary(TAG_BYTES_MAX));
        Ok(tag)
    }

    pub(crate) fn short_id(&self) -> &str {
        format::short_id(&self.id)
    }
}

/// Adds the missing keys that a template uses after a prefix: the tag of a daemon must work for all its containers.
fn with_used_keys(map: &BTreeMap<String, String>, template: &str, prefix: &str) -> BTreeMap<String, String> {
    let key = |rest: &str| rest.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    template.split(prefix).skip(1).map(|rest| (key(rest), String::new())).chain(map.clone()).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn source() -> Source {
        Source {
            id: "0123456789abcdef".into(),
            name: "web".into(),
            image_id: "sha256:fedcba9876543210".into(),
            image_name: "nginx:1".into(),
            command: vec!["nginx".into(), "-g".into()],
            created: "2024-01-01T00:00:00Z".into(),
            hostname: "node".into(),
            attributes: [("com.example.tier".into(), "a\nb".into()), ("stage".into(), "test".into())].into(),
            tag: "shop".into(),
        }
    }

    #[test]
    fn tags_have_dockers_fields() {
        let labels = [("com.example.team".to_owned(), "blue".to_owned())].into();
        for (template, expected) in [
            (Source::DEFAULT_TAG, "0123456789ab"),
            ("{{.ImageName}}/{{.Name}}/{{.FullID}}", "nginx:1/web/0123456789abcdef"),
            ("{{.DaemonName}} {{.ImageID}} {{.Hostname}}", "docker fedcba987654 node"),
            (r#"{{index .ContainerLabels "com.example.team"}}"#, "blue"),
            ("{{(.ExtraAttributes nil).stage}}", "test"),
            (r#"a{{.ContainerLabels.x}}{{(.ExtraAttributes nil).y}}{{index .ContainerLabels "z"}}"#, "a"),
        ] {
            assert_eq!(source().expand_tag(template, &labels, &[]).as_deref(), Ok(expected));
        }
        assert!(source().expand_tag("{{.Nmae}}", &labels, &[]).unwrap_err().0.contains("Nmae"));
    }

    #[test]
    fn tags_have_a_budget_and_a_maximum_length() {
        let expand = |template: &str| source().expand_tag(template, &BTreeMap::new(), &[]);
        let doubling = "{{$a := `x`}}".to_owned() + &"{{$a = print $a $a}}".repeat(60);
        let loops = "{{range $}}".repeat(20) + &"{{end}}".repeat(20);

        assert!(expand(&doubling).unwrap_err().0.contains("more than 1MiB"));
        assert!(expand(&loops).unwrap_err().0.contains("more than 10000 steps"));
        assert_eq!(expand(&"€".repeat(2000)).unwrap(), "€".repeat(TAG_BYTES_MAX / 3));
    }
}
