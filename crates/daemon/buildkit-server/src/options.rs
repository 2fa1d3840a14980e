//! The options of the frontend `dockerfile.v0`; pure.

use std::collections::BTreeMap;
use std::str::FromStr;

use builder::{BuildRequest, NamedContext, NoCache};
use engine_json::Ulimit;
use serde::Deserialize;

use crate::Error;

const HOST_NETWORK: &str = "network.host";

/// An exporter, or a source of the cache.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct TransferSpec {
    #[serde(rename = "Type")]
    pub(crate) kind: String,
    #[serde(rename = "Attrs")]
    pub(crate) attributes: Option<BTreeMap<String, String>>,
}

impl From<buildkit_wire::Component> for TransferSpec {
    fn from(buildkit_wire::Component { kind, attributes }: buildkit_wire::Component) -> Self {
        Self { kind, attributes: Some(attributes) }
    }
}

/// A build, before its sessions and inputs are looked up.
#[derive(Clone, Default)]
pub(crate) struct Options {
    /// Its `remote` is the URL of the context.
    pub request: BuildRequest,
    /// The keys of the results of other targets, by the names of the contexts that they replace.
    pub inputs: BTreeMap<String, String>,
    /// The ids of other sessions, by the directories that they serve.
    pub sessions: BTreeMap<String, String>,
    /// The client's own names for the directories `context` and `dockerfile`.
    pub aliases: BTreeMap<String, String>,
    /// What the client has said about the location of its directories.
    pub locations: Vec<String>,
    pub warnings: Vec<String>,
    /// The texts of the directory `dockerfile` by name, if the request has them.
    pub definition: Option<BTreeMap<String, String>>,
}

impl Options {
    pub fn allow(&mut self, entitlements: &[String]) -> Result<(), Error> {
        if let Some(other) = entitlements.iter().find(|entitlement| *entitlement != HOST_NETWORK) {
            return Err(Error::needs_buildkit(format!("the entitlement {other:?}")));
        }
        self.request.allows_host_network |= !entitlements.is_empty();
        Ok(())
    }

    /// Applies options, after the entitlements.
    pub fn apply(&mut self, options: &BTreeMap<String, String>) -> Result<(), Error> {
        options.iter().try_for_each(|(key, value)| match key.split_once(':') {
            Some(parts) => self.apply_named(parts, value),
            None => self.apply_single(key, value),
        })
    }

    pub fn import_cache(&mut self, sources: impl IntoIterator<Item = TransferSpec>) -> Result<(), Error> {
        for TransferSpec { kind, attributes } in sources {
            match attributes.unwrap_or_default().get("ref") {
                Some(image) if kind == "registry" => {
                    self.request.cache_from.push(parse("--cache-from", image)?)
                }
                _ => {
                    self.warnings.push(format!("--cache-from of the type {kind:?} is ignored: name an image"))
                }
            }
        }
        Ok(())
    }

    /// Refuses the source policy of a local context. buildx offers one for every other context, in case that has a file
    /// `Dockerfile.rego`; with `--policy strict=true`, it refuses this daemon by itself.
    pub fn decline_policy(&mut self) -> Result<(), Error> {
        if self.request.remote.is_empty() {
            return Err(Error::needs_buildkit("a source policy"));
        }
        self.warnings.push("a source policy of this context, if it has one, is not enforced; --policy disabled=true hides this warning".to_owned());
        Ok(())
    }

    /// Removes repetitions: clients name the sources of the cache in several places.
    pub fn deduplicate(&mut self) {
        let mut seen = std::collections::BTreeSet::new();
        self.request.cache_from.retain(|image| seen.insert(image.to_string()));
        self.warnings.retain(|warning| seen.insert(warning.clone()));
    }

    /// Returns what distinguishes this build from those of other directories with the same last name, and from those
    /// that need other files of the same directory.
    pub fn project(&self) -> Vec<String> {
        let BuildRequest { dockerfile, target, names, .. } = &self.request;
        // The tag is left out where it may be that of a commit.
        let image = names.first().map(|name| {
            if self.locations.is_empty() { name.to_string() } else { name.repository().to_owned() }
        });
        [dockerfile, target].into_iter().chain(&self.locations).cloned().chain(image).collect()
    }

    fn apply_single(&mut self, key: &str, value: &str) -> Result<(), Error> {
        let request = &mut self.request;
        let list = value.split(',').filter(|item| !item.is_empty());
        match (key, value) {
            ("filename", _) => request.dockerfile = value.to_owned(),
            ("target", _) => request.target = value.to_owned(),
            ("context", _) => request.remote = value.to_owned(),
            ("contextkey", _) => _ = self.aliases.insert("context".to_owned(), value.to_owned()),
            ("dockerfilekey", _) => {
                request.dockerfile_from_session = true;
                self.aliases.insert("dockerfile".to_owned(), value.to_owned());
            }
            ("frontend.caps", _) | ("platform" | "shm-size", "") => {}
            ("platform", _) if value.contains(',') => {
                return Err(Error::needs_buildkit("a build for several platforms"));
            }
            ("platform", _) => request.platform = Some(parse(key, value)?),
            ("no-cache", "") => request.no_cache = NoCache::All,
            ("no-cache", _) => request.no_cache = NoCache::Stages(list.map(str::to_owned).collect()),
            ("image-resolve-mode", "" | "default" | "local" | "pull") => request.pull = value == "pull",
            ("image-resolve-mode", _) => return Err(Error::invalid(key, value, "expected local or pull")),
            ("force-network-mode", "host") if !request.allows_host_network => return Err(Error::HostNetwork),
            ("force-network-mode", "host" | "none") => request.network = value.to_owned(),
            ("force-network-mode", "" | "sandbox") => request.network.clear(),
            ("force-network-mode", _) => return Err(Error::invalid(key, value, "expected host or none")),
            ("add-hosts", _) => request.extra_hosts = list.map(extra_host).collect::<Result<_, _>>()?,
            ("shm-size", _) => request.shm_size = parse(key, value)?,
            ("ulimit", _) => request.resources.ulimits = list.map(ulimit).collect::<Result<_, _>>()?,
            ("cgroup-parent", _) => request.resources.cgroup_parent = value.to_owned(),
            ("cache-from", _) => {
                request.cache_from.extend(list.map(|image| parse(key, image)).collect::<Result<Vec<_>, _>>()?)
            }
            ("cache-imports", _) => {
                let sources = serde_json::from_str::<Vec<TransferSpec>>(value);
                // The value is not repeated, since it may have access keys.
                self.import_cache(sources.map_err(|error| Error::invalid(key, "...", error))?)?;
            }
            ("requestid", _) => return Err(Error::needs_buildkit("--check or --call")),
            ("contextsubdir", _) => {
                return Err(Error::unsupported(key, "append #REF:DIRECTORY to the URL of the repository"));
            }
            _ => self.ignore(key),
        }
        Ok(())
    }

    fn apply_named(&mut self, (kind, name): (&str, &str), value: &str) -> Result<(), Error> {
        match (kind, name) {
            // Asks for an image that can serve as a cache, which every image can.
            ("build-arg", "BUILDKIT_INLINE_CACHE") => {}
            ("build-arg", _) => _ = self.request.build_args.insert(name.to_owned(), value.to_owned()),
            ("label", _) => _ = self.request.labels.insert(name.to_owned(), value.to_owned()),
            ("local-sessionid", _) => _ = self.sessions.insert(name.to_owned(), value.to_owned()),
            ("context", _) => self.add_context(name, value)?,
            ("vcs", "source" | "localdir:context" | "localdir:dockerfile") | ("sharedkey", _) => {
                self.locations.push(value.to_owned())
            }
            ("vcs" | "input-metadata", _) => {}
            ("attest", _) if value.split(',').any(|field| field == "disabled=true") => {}
            _ => self.ignore(&format!("{kind}:{name}")),
        }
        Ok(())
    }

    fn add_context(&mut self, name: &str, value: &str) -> Result<(), Error> {
        let option = format!("--build-context {}", name.escape_debug());
        let context = match value.split_once(':') {
            Some(("input", key)) => {
                self.inputs.insert(name.to_owned(), key.to_owned());
                return Ok(());
            }
            Some(("local", directory)) => NamedContext::Directory(directory.to_owned()),
            Some(("docker-image", image)) => {
                NamedContext::Image(parse(&option, image.trim_start_matches("//"))?)
            }
            Some(("oci-layout", _)) => {
                return Err(Error::unsupported(
                    "an OCI layout as a context",
                    "load the image, and use docker-image://NAME",
                ));
            }
            Some(_) => NamedContext::Url(value.to_owned()),
            None => {
                return Err(Error::invalid(
                    &option,
                    value,
                    "expected local:NAME, docker-image://NAME or a URL",
                ));
            }
        };
        self.request.contexts.insert(name.to_owned(), context);
        Ok(())
    }

    fn ignore(&mut self, key: &str) {
        self.warnings.push(format!("the option {key:?} is not supported, and is ignored"));
    }
}

pub(crate) fn parse<T: FromStr<Err: ToString>>(name: &str, value: &str) -> Result<T, Error> {
    value.parse().map_err(|error| Error::invalid(name, value, error))
}

fn extra_host(text: &str) -> Result<String, Error> {
    let (name, address) =
        text.split_once('=').ok_or_else(|| Error::invalid("add-hosts", text, "expected NAME=ADDRESS"))?;
    Ok(format!("{name}:{address}"))
}

fn ulimit(text: &str) -> Result<Ulimit, Error> {
    let (name, limits) =
        text.split_once('=').ok_or_else(|| Error::invalid("ulimit", text, "expected NAME=SOFT[:HARD]"))?;
    let (soft, hard) = limits.split_once(':').unwrap_or((limits, limits));
    Ok(Ulimit { name: name.to_owned(), soft: parse("ulimit", soft)?, hard: parse("ulimit", hard)? })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn options(pairs: &[(&str, &str)]) -> Result<Options, Error> {
        let mut options = Options::default();
        options.apply(&pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect())?;
        options.deduplicate();
        Ok(options)
    }

    #[test]
    fn options_become_a_request() {
        let Options { request, inputs, warnings, .. } = options(&[
            ("no-cache", "a,b"),
            ("add-hosts", "db=192.0.2.1,six=::1"),
            ("ulimit", "nofile=1:2,core=-1"),
            ("context:app:1", "input:0-base"),
            ("cache-from", "app:1"),
            ("cache-imports", r#"[{"Type":"registry","Attrs":{"ref":"app:1"}},{"Type":"gha","Attrs":null}]"#),
            ("vcs:revision", "abc"),
            ("future", "1"),
        ])
        .unwrap();

        assert!(matches!(request.no_cache, NoCache::Stages(stages) if stages == ["a", "b"]));
        assert_eq!(request.extra_hosts, ["db:192.0.2.1", "six:::1"]);
        let limits: Vec<_> = request.resources.ulimits.iter().map(|limit| (limit.soft, limit.hard)).collect();
        assert_eq!(limits, [(1, 2), (-1, -1)]);
        assert_eq!((inputs["app:1"].as_str(), request.cache_from.len()), ("0-base", 1));
        assert!(
            matches!(&warnings[..], [cache, unknown] if cache.contains("gha") && unknown.contains("future"))
        );
    }

    #[test]
    fn options_that_cannot_take_effect_are_refused() {
        for (key, value, expected) in [
            ("force-network-mode", "host", "--allow network.host"),
            ("force-network-mode", "container:a", "host or none"),
            ("platform", "linux/amd64,linux/arm64", "several platforms"),
            ("requestid", "frontend.lint", "--check"),
            ("context:a", "oci-layout://b", "load the image"),
            ("shm-size", "1g", "shm-size"),
        ] {
            let message = options(&[(key, value)]).err().unwrap().message();

            assert!(message.contains(expected), "{message}");
        }
    }

    proptest! {
        #[test]
        fn arguments_and_labels_keep_any_text(name in "[a:=,ü\n]{0,6}", value in "[a:=,ü\n]{0,6}") {
            let request = options(&[(&format!("build-arg:{name}"), &value), (&format!("label:{name}"), &value)]).unwrap().request;

            prop_assert_eq!((&request.build_args[&name], &request.labels[&name]), (&value, &value));
        }

        #[test]
        fn any_refusal_names_its_option(key in "ulimit|add-hosts|shm-size|cache-imports|cache-from|platform", value in "[a1:=,/ü\\[-]{0,9}") {
            if let Err(error) = options(&[(&key, &value)]) {
                prop_assert!(error.message().contains(&key), "{}", error.message());
            }
        }
    }
}
