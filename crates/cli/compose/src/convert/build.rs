//! Conversion of `build` sections.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use engine_json::Labels;
use image_reference::Reference;

use super::{Namespace, container, image, is_external, secret};
use crate::build::{Build, SERVICE_PREFIX};
use crate::host::HostEnvironment;
use crate::location::{Diagnostics, Problem};
use crate::project::Project;
use crate::secret_content::SecretContent;
use crate::yaml::{Map, Node};

pub(super) struct BuildConverter<'a> {
    pub namespace: &'a Namespace<'a>,
    pub project: &'a Project,
    pub host: &'a dyn HostEnvironment,
}

impl BuildConverter<'_> {
    /// Returns one build for each image, after those that it needs.
    pub(super) fn all(&self, services: &Map, diagnostics: &mut Diagnostics) -> Vec<Build> {
        let mut pending: BTreeMap<String, (Build, &Node)> = BTreeMap::new();
        let mut owners = BTreeMap::new();
        for (key, service) in services {
            let Some(node) = service.node.get("build") else { continue };
            let Some(build) = diagnostics.record_error(self.build(key, &service.node, node)) else {
                continue;
            };
            pending.entry(build.names[0].clone()).or_insert((build.clone(), node));
            // A tag of two builds would stand for whichever ran last.
            for name in &build.names {
                let (first, first_node) =
                    &pending[&*owners.entry(name.clone()).or_insert(build.names[0].clone())];
                if *first != build {
                    let text = format!(
                        "the build at {} has the same image {name}: give each its own name",
                        first_node.at
                    );
                    diagnostics.errors.push(node.problem(text));
                    break;
                }
            }
        }
        let mut ordered = Vec::new();
        // A depth-first search. Entries of `pending` that it has visited are on its path.
        let (mut path, mut visited) = (Vec::new(), BTreeSet::new());
        while let Some(name) = path.pop().or_else(|| pending.keys().next().cloned()) {
            let (build, node) = &pending[&name];
            visited.insert(name.clone());
            match build.built_contexts.values().find(|needed| pending.contains_key(*needed)) {
                Some(needed) if visited.contains(needed) => {
                    diagnostics
                        .errors
                        .push(node.problem("`additional_contexts` form a cycle: remove one of them"));
                    break;
                }
                Some(needed) => path.extend([name, needed.clone()]),
                None => ordered.extend(pending.remove(&name).map(|(build, _)| build)),
            }
        }
        ordered
    }

    fn build(&self, key: &str, service: &Node, node: &Node) -> Result<Build, Problem> {
        refuse_unsupported(node)?;
        let text = |key| Some(node.text_of(key)).filter(|text| !text.is_empty());
        let context = self.source(node.text_of("context"), node)?;
        let mut dockerfile =
            text("dockerfile").unwrap_or_else(|| self.default_dockerfile(Path::new(&context)).to_owned());
        if context.starts_with('/') {
            dockerfile = self.source(Path::new(&context).join(dockerfile).to_string_lossy().into(), node)?;
        }
        let (mut contexts, mut built_contexts) = (BTreeMap::new(), BTreeMap::new());
        for (name, value) in fields(node, "additional_contexts") {
            let source = value.as_text().ok_or_else(|| value.problem("write NAME=SOURCE"))?;
            match source.strip_prefix(SERVICE_PREFIX) {
                Some(other) => built_contexts.insert(name, self.built_image(other, value)?),
                None => contexts.insert(name, self.source(source.to_owned(), value)?),
            };
        }
        let tags = node.items_of("tags").iter().map(|tag| tag_name(tag.as_text().unwrap_or_default(), tag));
        let agent = |(id, value): (String, &Node)| {
            let path = value.as_text().filter(|path| !path.is_empty());
            let path = path.map(|path| self.source(path.to_owned(), value)).transpose()?;
            Ok((id, path.into_iter().map(PathBuf::from).collect()))
        };
        let hosts = fields(node, "extra_hosts").flat_map(|(name, addresses)| {
            addresses.words().into_iter().map(move |ip| format!("{name}:{ip}"))
        });
        Ok(Build {
            omitted_file: None,
            names: [self.built_image(key, node)].into_iter().chain(tags).collect::<Result<_, _>>()?,
            context,
            dockerfile,
            dockerfile_inline: text("dockerfile_inline"),
            contexts,
            built_contexts,
            args: fields(node, "args")
                .filter_map(|(name, value)| Some((name, value.as_text()?.into())))
                .collect(),
            labels: node.labels_of("labels"),
            target: text("target"),
            platform: platform(service, node)?,
            secrets: node
                .items_of("secrets")
                .iter()
                .map(|item| self.secret(item))
                .collect::<Result<_, _>>()?,
            ssh: fields(node, "ssh").map(agent).collect::<Result<_, Problem>>()?,
            pull: node.read("pull", Node::boolean)?.unwrap_or(false),
            no_cache: node.read("no_cache", Node::boolean)?.unwrap_or(false),
            no_cache_stages: node.words_of("no_cache_filter"),
            cache_from: node.words_of("cache_from"),
            network: text("network"),
            allows_host_network: !node.items_of("entitlements").is_empty(),
            extra_hosts: hosts.collect(),
            shm_size_bytes: node.read("shm_size", Node::byte_size)?,
            ulimits: container::ulimits(node)?,
        })
    }

    fn default_dockerfile(&self, context: &Path) -> &'static str {
        let exists = |name| context.is_absolute() && self.host.resolve(&context.join(name)).is_ok();
        if !exists("Dockerfile") && exists("dockerfile") { "dockerfile" } else { "Dockerfile" }
    }

    /// Returns a URL, or a path that leads to a place inside the project. Missing files are left to the build.
    fn source(&self, text: String, node: &Node) -> Result<String, Problem> {
        if text.starts_with('/') {
            if let Ok(resolved) = self.host.resolve(Path::new(&text)) {
                self.project.boundary.resolved(self.host).check(&resolved, &node.at)?;
            }
        } else if text.starts_with(SERVICE_PREFIX) {
            return Err(node.problem("only `additional_contexts` can name a service"));
        }
        Ok(text)
    }

    fn built_image(&self, key: &str, reference: &Node) -> Result<String, Problem> {
        match self.namespace.find("services", key).filter(|service| service.get("build").is_some()) {
            Some(service) => {
                tag_name(&image(key, service, self.namespace)?, service.get("image").unwrap_or(service))
            }
            None => Err(reference
                .problem(format!("there is no service `{key}` with `build`: add it, or enable its profile"))),
        }
    }

    fn secret(&self, item: &Node) -> Result<(String, SecretContent), Problem> {
        let key = item.text_of("source");
        let Some(definition) = self.namespace.find("secrets", &key).filter(|secret| !is_external(secret))
        else {
            return Err(item.problem(format!(
                "a build needs the secret `{key}` with a `file` or `environment`, under `secrets` at the top"
            )));
        };
        let data = secret::read_source("secrets", &key, definition, self.project, self.host)?;
        let id = item.get("target").and_then(Node::as_text).map_or(key, str::to_owned);
        Ok((id, SecretContent { data, labels: Labels::new(), template_driver: String::new() }))
    }
}

/// Returns the names of builds that have no context or a tag other than `latest`, unless a `pull_policy` or another build
/// needs the build.
pub(super) fn pullable_images(
    services: &Map,
    builds: &[Build],
    host: &dyn HostEnvironment,
) -> BTreeSet<String> {
    let lacks_context = |name: &String| {
        let build = builds.iter().find(|build| build.names.contains(name));
        build.is_some_and(|it| it.context.starts_with('/') && host.resolve(Path::new(&it.context)).is_err())
    };
    let mut needed: BTreeSet<String> =
        builds.iter().flat_map(|it| it.built_contexts.values()).cloned().collect();
    let mut named = BTreeSet::new();
    for service in services.values().map(|entry| &entry.node).filter(|node| node.get("build").is_some()) {
        let Ok(image) = service.text_of("image").parse::<Reference>() else { continue };
        if (image.tag() == Some("latest") && !lacks_context(&image.familiar()))
            || matches!(service.text_of("pull_policy").as_str(), "build" | "never")
        {
            needed.insert(image.familiar());
        }
        named.insert(image.familiar());
    }
    &named - &needed
}

fn fields<'n>(node: &'n Node, name: &str) -> impl Iterator<Item = (String, &'n Node)> + use<'n> {
    node.get(name)
        .and_then(Node::fields)
        .into_iter()
        .flatten()
        .map(|(name, entry)| (name.clone(), &entry.node))
}

/// Returns a name in its short form, with a tag.
fn tag_name(name: &str, node: &Node) -> Result<String, Problem> {
    let reference = name.parse::<Reference>().ok().filter(|reference| reference.digest().is_none());
    let invalid = || node.problem(format!("{name:?} cannot name a built image: write NAME or NAME:TAG"));
    Ok(reference.ok_or_else(invalid)?.familiar())
}

fn refuse_unsupported(node: &Node) -> Result<(), Problem> {
    for key in ["privileged", "provenance", "sbom"] {
        if let Some(value) = node.get(key).filter(|value| value.boolean().unwrap_or(true)) {
            return Err(value.problem(format!("`{key}` is not supported in builds: remove it")));
        }
    }
    if let Some((_, inline)) = node.get("dockerfile").zip(node.get("dockerfile_inline")) {
        return Err(inline.problem("`dockerfile` and `dockerfile_inline` exclude each other: remove one"));
    }
    node.read("isolation", |value| value.choice(&["default"]))?;
    node.items_of("entitlements").iter().try_for_each(|item| item.choice(&["network.host"]).map(drop))
}

fn platform(service: &Node, node: &Node) -> Result<Option<String>, Problem> {
    let mut platforms = node.words_of("platforms");
    match service.get("platform").and_then(Node::as_text).map(str::to_owned) {
        None if platforms.len() <= 1 => Ok(platforms.pop()),
        Some(own) if platforms.is_empty() || platforms.contains(&own) => Ok(Some(own)),
        _ => Err(node.problem(
            "an image is built for one platform: set the `platform` of the service to one of `platforms`",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{InMemoryHost, request};
    use crate::{BuildMode, LoadRequest, load};

    fn convert(services: &str, builds: BuildMode) -> Result<Vec<Build>, String> {
        let text = format!("services: {{{services}}}\nsecrets: {{far: {{external: true}}}}");
        let base = "services: {x: {build: {context: ., additional_contexts: [d=../d, 'g=git@h:r']}}}";
        let host = InMemoryHost::with(&[("compose.yaml", &text), ("sub/base.yaml", base)]);
        let project = load(&LoadRequest { builds, ..request(&["compose.yaml"]) }, &host);
        Ok(project.and_then(|project| project.stack("S", &host)).map_err(|error| error.to_string())?.builds)
    }

    #[test]
    fn each_image_is_built_once_after_its_dependencies() {
        let services = "a: {build: {additional_contexts: ['b=service:b'], args: [LEVEL, UNSET]}}, \
                        b: {image: z, build: z}, c: {image: 'z:latest', build: ./z}, \
                        d: {extends: {file: sub/base.yaml, service: x}}";

        let builds = convert(services, BuildMode::Execute).unwrap();

        let found: Vec<_> =
            builds.iter().map(|build| format!("{} {}", build.names[0], build.context)).collect();
        assert_eq!(found, ["z:latest /p/z", "s-a:latest /p", "s-d:latest /p/sub"]);
        assert_eq!(builds[1].args, [("LEVEL".into(), "info".into())].into());
        assert_eq!(Vec::from_iter(builds[2].contexts.values()), ["/p/d", "git@h:r"]);
    }

    #[test]
    fn image_is_built_unless_a_registry_has_to_or_may_provide_it() {
        for (fields, expected) in [
            ("build: .", "built"),
            ("build: absent", "built"),
            ("build: ., image: a", "built"),
            ("build: ., image: 'a:1'", "pullable"),
            ("build: ., image: 'a:1', pull_policy: build", "built"),
            ("build: ., image: a, pull_policy: always", "pulled"),
            ("build: {cache_to: [a]}, image: a, pull_policy: daily", "pulled"),
            ("build: {dockerfile: absent}, image: a", "built"),
        ] {
            let text = format!("services: {{web: {{{fields}}}}}");
            let host = InMemoryHost::with(&[("compose.yaml", &text), ("Dockerfile", "")]);
            let request = LoadRequest { builds: BuildMode::AsNeeded, ..request(&["compose.yaml"]) };

            let stack = load(&request, &host).unwrap().stack("s", &host).unwrap();

            let found = match (stack.builds.len(), stack.pullable_images.len()) {
                (0, _) => "pulled",
                (_, 0) => "built",
                _ => "pullable",
            };
            assert_eq!(found, expected, "{fields}");
        }
    }

    #[test]
    fn impossible_builds_are_refused_unless_they_are_skipped() {
        for (build, expected) in [
            ("..", "outside of the project"),
            ("{dockerfile: /etc/x}", "outside of the project"),
            ("{additional_contexts: {x: /etc}}", "outside of the project"),
            ("{ssh: [x=/etc/key]}", "outside of the project"),
            ("{ssh: ['x=git@/../../key']}", "outside of the project"),
            ("{additional_contexts: ['x=service:a']}", "form a cycle"),
            ("{additional_contexts: ['x=service:b']}", "no service `b`"),
            ("{secrets: [far]}", "needs the secret `far`"),
            ("{platforms: [linux/amd64, linux/arm64]}", "one platform"),
            ("{provenance: mode=max}", "`provenance` is not supported"),
            ("{entitlements: [security.insecure]}", "network.host"),
            ("{dockerfile: a, dockerfile_inline: b}", "exclude each other"),
            ("{tags: [A]}", "cannot name"),
            ("{cache_to: [a]}", "`cache_to` is not supported"),
            ("{contex: a}", "did you mean"),
            ("a}, b: {image: x, build: b", "has the same image"),
            ("a}, b: {image: y, build: {context: b, tags: [x]}", "has the same image x:latest"),
            ("{tags: [t]}}, b: {image: y, build: {context: b, tags: [t]}", "has the same image t:latest"),
        ] {
            let services = format!("a: {{image: x, build: {build}}}");

            let error = convert(&services, BuildMode::Execute).unwrap_err();

            assert!(error.starts_with("compose.yaml:1:") && error.contains(expected), "{build}: {error}");
            assert_eq!(convert(&services, BuildMode::Skip), Ok(Vec::new()));
        }
    }
}
