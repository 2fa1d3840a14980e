//! Writing of image configurations: the fields of OCI, and those that Docker adds.

use oci_spec::image::{Arch, Config, History, ImageConfiguration, Os};
use serde_json::Value;

use crate::image_config::{HistoryEntry, ImageConfig};
use crate::oci::{self, to_value};
use crate::{Digest, Platform};

/// The content of an image's configuration document.
#[derive(Debug, Clone)]
pub struct ImageContent {
    pub platform: Platform,
    /// Time in RFC 3339.
    pub created: String,
    pub author: String,
    pub comment: String,
    pub config: ImageConfig,
    /// Digests of the uncompressed layers, from the lowest to the topmost.
    pub diff_ids: Vec<Digest>,
    pub history: Vec<HistoryEntry>,
}

impl ImageContent {
    /// Returns the configuration document, whose digest is the ID of the image.
    pub fn encode(&self) -> Vec<u8> {
        let Self { platform, created, author, comment, config, diff_ids, history } = self;
        let mut image = ImageConfiguration::default();
        // Names are written as they are: `Arch::from` turns `armbe` into `arm64be`.
        image
            .set_architecture(Arch::Other(platform.architecture.clone()))
            .set_os(Os::Other(platform.os.clone()))
            .set_variant(platform.variant.as_ref().and_then(non_empty))
            .set_created(Some(created.clone()))
            .set_author(non_empty(author))
            .set_history(Some(history.iter().map(history_entry).collect()));
        image.rootfs_mut().set_diff_ids(diff_ids.iter().map(Digest::to_string).collect());
        let fields =
            [("config", Some(container_defaults(config))), ("comment", non_empty(comment).map(Value::from))];
        oci::encode(&with_fields(to_value(&image), fields))
    }
}

fn container_defaults(config: &ImageConfig) -> Value {
    let ImageConfig {
        user,
        exposed_ports,
        env,
        entrypoint,
        cmd,
        volumes,
        working_dir,
        labels,
        stop_signal,
        shell,
        on_build,
        healthcheck,
    } = config;
    let mut defaults = Config::default();
    defaults
        .set_user(non_empty(user))
        .set_exposed_ports(non_empty(exposed_ports))
        .set_env(non_empty(env))
        .set_entrypoint(entrypoint.clone())
        .set_cmd(cmd.clone())
        .set_volumes(non_empty(volumes))
        .set_working_dir(non_empty(working_dir))
        .set_labels(non_empty(labels).map(|labels| labels.into_iter().collect()))
        .set_stop_signal(non_empty(stop_signal));
    let docker_fields = [
        ("Shell", non_empty(shell).map(Value::from)),
        ("OnBuild", non_empty(on_build).map(Value::from)),
        ("Healthcheck", healthcheck.as_ref().map(to_value)),
    ];
    with_fields(to_value(&defaults), docker_fields)
}

fn history_entry(entry: &HistoryEntry) -> History {
    let HistoryEntry { created, created_by, author, comment, empty_layer } = entry;
    let mut history = History::default();
    history
        .set_created(Some(created.clone()))
        .set_created_by(non_empty(created_by))
        .set_author(non_empty(author))
        .set_comment(non_empty(comment))
        .set_empty_layer(empty_layer.then_some(true));
    history
}

/// Adds the fields that have a value to an object.
fn with_fields<const N: usize>(mut object: Value, fields: [(&str, Option<Value>); N]) -> Value {
    for (name, value) in fields {
        if let Some(value) = value {
            object[name] = value;
        }
    }
    object
}

fn non_empty<T: Clone + Default + PartialEq>(value: &T) -> Option<T> {
    (*value != T::default()).then(|| value.clone())
}
