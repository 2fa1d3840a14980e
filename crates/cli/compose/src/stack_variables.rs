//! The stored variables of a stack, which take the place of the `.env` of its project.

use std::path::{Path, PathBuf};

use model::StackVariables;

use crate::budget::Budget;
use crate::env_file::{self, Assignments, Format};
use crate::location::{Diagnostics, Location, Problem, Problems};
use crate::project_mounts::{ProjectSources, UPLOAD_KEY};
use crate::yaml::{Node, Value};

/// The key of the secret that replaces mounts of the file.
pub const VARIABLES_SECRET: &str = "stack-env";

/// The [`StackVariables::env_file_group`] of a `.env` that everybody could read. No group has this id. Variables without
/// a group come from no `.env`.
pub const ALL_USERS: u32 = u32::MAX;

/// The `.env` of a project, with the variables of its stack as its content.
pub(crate) struct StoredEnvFile<'a> {
    pub path: PathBuf,
    pub variables: &'a StackVariables,
}

impl StoredEnvFile<'_> {
    pub(crate) fn assignments(&self) -> Assignments {
        self.variables.values.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect()
    }

    /// Gives the variables to the secrets, configs and bind mounts of a project that have the file as their source.
    pub(crate) fn replace_sources(
        &self,
        project: &mut Node,
        sources: &ProjectSources,
    ) -> Result<(), Problem> {
        let text: String = self.variables.values.iter().map(|(name, value)| env_line(name, value)).collect();
        for kind in ["secrets", "configs"] {
            for object in objects_of(project, kind).filter(|object| self.is_named_by(object, "file")) {
                let content = Node::text(text.clone(), &object.at);
                object.take("file");
                object.set("content", content);
            }
        }
        let mut mounted_at = None;
        for service in objects_of(project, "services") {
            mounted_at = self.replace_mounts(service, sources).or(mounted_at);
        }
        let Some(at) = mounted_at else { return Ok(()) };
        let mut secrets = project.get("secrets").cloned().unwrap_or_else(|| Node::map([], &at));
        if let Some(own) = secrets.fields().and_then(|secrets| secrets.get(VARIABLES_SECRET)) {
            return Err(own.at.problem(format!(
                "the mount at {at} needs the key `{VARIABLES_SECRET}`: rename this secret"
            )));
        }
        secrets.set(VARIABLES_SECRET, Node::map([("content", Node::text(text, &at))], &at));
        project.set("secrets", secrets);
        Ok(())
    }

    /// Mounts a secret wherever a bind mount would show the file, since nodes keep uploaded files on their disks. Returns
    /// the location of such a mount.
    fn replace_mounts(&self, service: &mut Node, sources: &ProjectSources) -> Option<Location> {
        let (mut mounts, mut secrets) = (Vec::new(), service.items_of("secrets").to_vec());
        let others = ["volumes", "secrets", "configs"].into_iter().flat_map(|key| service.items_of(key));
        let targets = Vec::from_iter(others.map(|item| PathBuf::from(item.text_of("target"))));
        let mut found = None;
        for mount in service.items_of("volumes") {
            let upload = mount.get("bind").and_then(|bind| bind.get(UPLOAD_KEY));
            let is_of_project =
                sources.contains(mount) && !matches!(upload.map(Node::boolean), Some(Ok(false)));
            let rest = self.path.strip_prefix(mount.text_of("source")).ok().filter(|_| is_of_project);
            if rest != Some(Path::new("")) {
                mounts.push(mount.clone());
            }
            let Some(rest) = rest else { continue };
            // A directory that never had the file may be one that a web server publishes.
            if rest != Path::new("") && self.variables.env_file_group.is_none() {
                continue;
            }
            let own = PathBuf::from(mount.text_of("target"));
            let target: PathBuf = own.join(rest).components().collect();
            if targets
                .iter()
                .any(|other| *other != own && other.starts_with(&own) && target.starts_with(other))
            {
                continue;
            }
            let mut keys =
                vec![("source", VARIABLES_SECRET.to_owned()), ("target", target.display().to_string())];
            match self.variables.env_file_group {
                Some(ALL_USERS) => {}
                Some(group) => keys.extend([("mode", "0440".to_owned()), ("gid", group.to_string())]),
                None => keys.push(("mode", "0440".to_owned())),
            }
            let mut secret = Node::map([], &mount.at);
            for (key, value) in keys {
                secret.set(key, Node::text(value, &mount.at));
            }
            secrets.push(secret);
            found = Some(mount.at.clone());
        }
        let at = found?;
        service.set("volumes", Node::new(Value::List(mounts), &at));
        service.set("secrets", Node::new(Value::List(secrets), &at));
        Some(at)
    }

    fn is_named_by(&self, node: &Node, key: &str) -> bool {
        node.get(key).and_then(Node::as_text).is_some_and(|path| Path::new(path) == self.path)
    }
}

/// Returns the services, secrets or configs of a project.
fn objects_of<'n>(project: &'n mut Node, kind: &str) -> impl Iterator<Item = &'n mut Node> + use<'n> {
    let objects = project.field_mut(kind).and_then(|node| match &mut node.value {
        Value::Map(objects) => Some(objects),
        Value::Null | Value::Text(_) | Value::List(_) => None,
    });
    objects.into_iter().flatten().map(|(_, entry)| &mut entry.node)
}

/// Returns the line of an env file for a variable. Libraries differ in their escapes, so it has the simplest quoting.
fn env_line(name: &str, value: &str) -> String {
    if value.chars().all(|c| c.is_ascii_alphanumeric() || "_-.,:/@+=%".contains(c)) {
        return format!("{name}={value}\n");
    }
    if !value.contains(['\'', '\\', '\n', '\r']) {
        return format!("{name}='{value}'\n");
    }
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('$', "\\$");
    format!("{name}=\"{}\"\n", escaped.replace('\n', "\\n").replace('\r', "\\r"))
}

/// Returns the values that Compose would read from an env file. `lookup` is the environment.
///
/// Warnings are errors here: the values are stored, so that no later command could repeat a warning.
pub fn parse_variables(
    file: &str,
    bytes: &[u8],
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Result<StackVariables, Problems> {
    let text = text_file::decode(bytes).map_err(|error| {
        Location { file: file.into(), line: error.line, column: error.column }
            .problem(error.cause.to_string())
    })?;
    let mut diagnostics = Diagnostics::default();
    let assignments =
        env_file::parse(&file.into(), &text, Format::Compose, lookup, &Budget::default(), &mut diagnostics)?;
    diagnostics.errors.append(&mut diagnostics.warnings);
    diagnostics.finish()?;
    let mut variables = StackVariables::default();
    for (name, value) in assignments {
        if let Some(value) = value.or_else(|| lookup(&name)) {
            variables.values.insert(name, value);
        }
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{InMemoryHost, request};
    use crate::{LoadRequest, Stack, load, stack_name};

    const LOCAL: (&str, &str) = (".env", "A=local\nONLY_LOCAL=1\nCOMPOSE_PROFILES=dev");

    /// Converts a file with the stored variables `A=$1` and `LEVEL=stored`. The environment has `LEVEL=info`.
    fn stack(file: &str, others: &[(&str, &str)], env_files: &[&str]) -> Stack {
        let values =
            [("A", "$1"), ("LEVEL", "stored")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let request = LoadRequest {
            stack_variables: Some(StackVariables { values: values.into(), env_file_group: Some(33) }),
            env_files: env_files.iter().map(Into::into).collect(),
            ..request(&["compose.yaml"])
        };
        let host = InMemoryHost::with(&[&[("compose.yaml", file)], others].concat());
        load(&request, &host).unwrap().stack("s", &host).unwrap()
    }

    fn environment(stack: &Stack) -> String {
        stack.services[0].spec.task_template.container_spec.as_ref().unwrap().env.join(" ")
    }

    #[test]
    fn stored_variables_replace_the_env_file_whether_it_exists_or_not() {
        for (keys, expected) in [
            ("environment: {X: '$A ${ONLY_LOCAL:-0} $LEVEL'}", "X=$1 0 info"),
            ("environment: [A]", "A=$1"),
            ("env_file: .env", "A=$1 LEVEL=stored"),
            ("env_file: [{path: ./.env, format: raw, required: false}]", "A=$1 LEVEL=stored"),
        ] {
            let file = format!("services: {{a: {{image: x, {keys}}}, b: {{image: x, profiles: [dev]}}}}");

            for stack in [stack(&file, &[LOCAL], &[]), stack(&file, &[], &[])] {
                assert_eq!((environment(&stack).as_str(), stack.services.len()), (expected, 1), "{keys}");
                assert!(stack.variables.unset.iter().all(|it| it.name != ".env"), "{keys}");
            }
        }
    }

    #[test]
    fn named_env_file_overrides_only_its_own_variables() {
        let file = "services: {a: {image: x, environment: {X: '$A ${B:-0}'}}}";

        for (name, text, expected) in [("ci.env", "B=2", "X=$1 2"), (".env", "A=3\nB=$A", "X=3 3")] {
            assert_eq!(environment(&stack(file, &[(name, text)], &[name])), expected);
        }
    }

    #[test]
    fn env_file_of_an_included_project_is_still_read() {
        let included =
            ("db/compose.yaml", "services: {db: {image: x, env_file: .env, environment: {X: $A}}}");

        let stack = stack("include: [db/compose.yaml]", &[LOCAL, included, ("db/.env", "B=2")], &[]);

        assert_eq!(environment(&stack), "B=2 X=$1");
    }

    #[test]
    fn secret_and_mount_of_the_env_file_have_the_stored_variables() {
        let file = "services: {a: {image: x, secrets: [own], volumes: ['./.env:/app/.env', './data:/data']}}
secrets: {own: {file: .env}}";

        let stack = stack(file, &[LOCAL], &[]);

        let targets = Vec::from_iter(stack.services[0].secrets.iter().map(|it| (&*it.name, &*it.file)));
        assert_eq!(targets, [("s_own", "own"), ("s_stack-env", "/app/.env")]);
        assert_eq!((stack.secrets.len(), stack.project_mounts.mounts.len()), (2, 1));
        for secret in stack.secrets {
            assert_eq!(secret.content.unwrap().data, b"A='$1'\nLEVEL=stored\n");
        }
    }

    #[test]
    fn mounted_directory_has_the_stored_variables_as_private_as_their_file() {
        for (mounts, expected) in [
            ("'.:/app'", &["/app/.env"][..]),
            ("'.:/app', './.env:/app/.env'", &["/app/.env"]),
            ("'.:/app', './other:/app/.env'", &[]),
            ("'./src:/app'", &[]),
            ("{type: bind, source: ., target: /app, bind: {x-ship: false}}", &[]),
        ] {
            let stack = stack(&format!("services: {{a: {{image: x, volumes: [{mounts}]}}}}"), &[], &[]);

            let secrets = &stack.services[0].secrets;
            assert_eq!(Vec::from_iter(secrets.iter().map(|it| it.file.as_str())), expected, "{mounts}");
            assert!(secrets.iter().all(|it| (&*it.uid, &*it.gid, it.mode) == ("user", "33", 0o440)));
            assert!(!stack.project_mounts.mounts.is_empty());
        }
    }

    #[test]
    fn variables_from_no_env_file_are_private_and_enter_no_directory() {
        for (env_file_group, mount, expected) in [
            (None, ".:/app", None),
            (None, "./.env:/app/.env", Some(0o440)),
            (Some(ALL_USERS), ".:/app", Some(0o444)),
        ] {
            let file = format!("services: {{a: {{image: x, volumes: ['{mount}']}}}}");
            let host = InMemoryHost::with(&[("compose.yaml", file.as_str()), LOCAL]);
            let values = [("A".to_owned(), "1".to_owned())].into();
            let stack_variables = Some(StackVariables { values, env_file_group });
            let request = LoadRequest { stack_variables, ..request(&["compose.yaml"]) };

            let stack = load(&request, &host).unwrap().stack("s", &host).unwrap();

            assert_eq!(stack.services[0].secrets.first().map(|it| it.mode), expected, "{mount}");
        }
    }

    #[test]
    fn name_is_found_without_the_variables_of_the_stack() {
        let file = "name: shop\nservices: {a: {image: '${IMAGE:?}', env_file: .env}}";

        let name = stack_name(&request(&["compose.yaml"]), &InMemoryHost::with(&[("compose.yaml", file)]));

        assert_eq!(name.unwrap().as_deref(), Some("shop"));
    }

    #[test]
    fn value_that_an_unset_variable_cuts_short_is_not_imported() {
        let problems = parse_variables(".env", b"A=1\nKEY=ab$cd", &|_| None).unwrap_err();

        assert!(problems.to_string().contains(".env:2:1"), "{problems}");
    }

    proptest::proptest! {
        #[test]
        fn any_value_survives_its_line(value in "[a0 é\r\n\t#$'\"\\\\=:{}]{0,16}") {
            let variables = parse_variables(".env", env_line("A", &value).as_bytes(), &|_| None).unwrap();

            proptest::prop_assert_eq!(&variables.values["A"], &value);
        }
    }
}
