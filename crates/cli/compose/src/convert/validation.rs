//! Validation of converted objects with the rules of managers, and the search for the place in the file that violates one.
//!
//! Managers report no locations. Instead of repeating their rules here, keys are removed from a definition for as long as
//! the error stays the same (delta debugging): what remains is its cause.

use engine_json::{ConfigReference, FileTarget, NetworkCreate, SecretKind, SecretReference};
use model::{Invalid, LabelFormat};

use crate::budget::Budget;
use crate::location::{Location, Problem};
use crate::port_ranges;
use crate::secret_content::SecretContent;
use crate::stack::{FileReference, Service};
use crate::yaml::{Entry, Node, Value};

/// An id for secrets and configs, which have none yet.
const PLACEHOLDER_ID: &str = "0000000000000000000000000";

/// The result of a manager's validation.
type Verdict = Result<(), Invalid>;

/// Validates a service, as far as that does not depend on the state of a cluster.
pub(super) fn service(service: &Service) -> Verdict {
    let mut spec = service.spec.clone();
    let container = spec.task_template.container_spec.get_or_insert_default();
    let parts = |reference: &FileReference| {
        let FileReference { name, file, uid, gid, mode } = reference.clone();
        (Some(FileTarget { name: file, uid, gid, mode }), PLACEHOLDER_ID.to_owned(), name)
    };
    let secrets = service.secrets.iter().map(parts);
    container.secrets = secrets
        .map(|(file, secret_id, secret_name)| SecretReference { file, secret_id, secret_name })
        .collect();
    let configs = service.configs.iter().map(parts);
    container.configs = configs
        .map(|(file, config_id, config_name)| ConfigReference { file, config_id, config_name, runtime: None })
        .collect();
    let mut spec = model::ServiceSpec::try_from(spec)?;
    // Whether the labels of Traefik count depends on the cluster.
    spec.endpoint.route_format =
        LabelFormat::detect(&spec.labels).filter(|format| *format == LabelFormat::Drover);
    spec.validate()?;
    placeholder::check_service(&spec).map_err(|error| {
        Invalid::because(format!(
            "{error}; to pass {{{{ .Name }}}} on to the program, write {{{{\"{{{{ .Name }}}}\"}}}}"
        ))
    })?;
    spec.unsupported_reason().map_or(Ok(()), |reason| Err(Invalid(reason)))
}

/// Validates a network, as far as that does not depend on the state of a cluster.
pub(super) fn network(create: NetworkCreate) -> Verdict {
    let spec = model::NetworkSpec::try_from(create)?;
    spec.validate()?;
    spec.validate_mtu()?;
    spec.unsupported_reason().map_or(Ok(()), |reason| Err(Invalid(reason)))
}

/// Validates a secret or a config.
pub(super) fn secret(kind: SecretKind, name: &str, content: &SecretContent) -> Verdict {
    model::SecretSpec::try_from(content.to_spec(name))?.validate(kind)
}

/// Validation that locates errors, with a limit on the effort for the whole project.
#[derive(Default)]
pub(super) struct Validator {
    budget: Budget,
}

impl Validator {
    /// Checks a definition with `validate`, which converts and validates it.
    pub(super) fn check(
        &self,
        definition: &Entry,
        validate: impl Fn(&Node) -> Result<Verdict, Problem>,
    ) -> Result<(), Problem> {
        let Err(error) = validate(&definition.node)? else { return Ok(()) };
        let has_error = |node: &Node| {
            let port_bytes = port_ranges::count_of_service(node) * size_of::<engine_json::PortConfig>();
            self.budget.deduct(node.memory_size() + port_bytes, &node.at)?;
            Ok(validate(node).is_ok_and(|verdict| verdict.as_ref() == Err(&error)))
        };
        let cause = locate(definition.node.clone(), &has_error).ok().flatten();
        Err(cause.as_ref().unwrap_or(&definition.at).problem(error.0.replace('\n', " ")))
    }
}

/// Returns the location of the last key or item that is necessary for an error, or an error if the budget is used up.
fn locate(
    mut node: Node,
    has_error: &dyn Fn(&Node) -> Result<bool, Problem>,
) -> Result<Option<Location>, Problem> {
    let value = std::mem::replace(&mut node.value, Value::Null);
    let with = |value: Value| Node { value, ..node.clone() };
    match value {
        Value::Null | Value::Text(_) => Ok(None),
        Value::List(mut items) => {
            for index in (0..items.len()).rev() {
                let item = items.remove(index);
                if !has_error(&with(Value::List(items.clone())))? {
                    items.insert(index, item);
                }
            }
            Ok(items.pop().map(|item| item.at))
        }
        Value::Map(mut map) => {
            for name in map.keys().rev().cloned().collect::<Vec<_>>() {
                let entry = map.remove_entry(&name);
                if !has_error(&with(Value::Map(map.clone())))? {
                    map.extend(entry);
                }
            }
            // No service can be converted without its image, whose name has been checked before.
            let Some((name, entry)) = map.iter().rfind(|(name, _)| *name != "image") else { return Ok(None) };
            let has_error_with = |child: &Node| {
                let mut parent = with(Value::Map(map.clone()));
                parent.set(name, child.clone());
                has_error(&parent)
            };
            Ok(locate(entry.node.clone(), &has_error_with)?.or_else(|| Some(entry.at.clone())))
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn errors_of_managers_are_reported_at_their_cause() {
        // The cause is in the line with the comment.
        for (fragment, expected) in [
            (
                "environment:\n  A: '{{.Task.Slot}}'\nhostname: '{{ .Extension }}' #",
                "write {{\"{{ .Name }}\"}}",
            ),
            (
                "deploy:\n  replicas: 2\n  placement:\n    constraints:\n    - node.role==manager\n    - node.id== #",
                "is invalid",
            ),
            ("deploy:\n  endpoint_mode: dnsrr\nports:\n- {target: 1, mode: host}\n- 80:80 #", "dnsrr"),
            ("deploy:\n  schedule: 0 25 * * * #", "hour"),
            ("deploy:\n  schedule: '' #", "is empty"),
            ("deploy:\n  mode: global-job\n  update_config: {} #", "not allowed for jobs"),
            ("ports:\n- 80:80/sctp #\n- 81:81", "sctp cannot be published"),
            ("volumes:\n- /a\n- {type: bind, source: 'C:/a', target: /b} #", "must be absolute"),
            ("tmpfs: /a\nvolumes:\n- /b\n- /a #", "duplicate mount point"),
            ("healthcheck:\n  interval: 1us #\n  timeout: 1s", "less than 1ms"),
            ("networks:\n  default:\n    aliases:\n    - a b #\n    - c", "invalid alias"),
            ("secrets:\n- {source: key, uid: me} #", "me"),
            ("devices:\n- fuse #", "fuse"),
        ] {
            let fragment: String = fragment.lines().map(|line| format!("    {line}\n")).collect();
            let file = format!(
                "services:\n  a:\n    image: x\n    user: u\n{fragment}secrets: {{key: {{content: k}}}}"
            );

            let problems = stack(&[("compose.yaml", &file)]).unwrap_err();

            let [problem] = &problems.0[..] else { panic!("{problems}") };
            assert!(problem.what.contains(expected), "{problem}");
            assert!(file.lines().nth(problem.at.line - 1).unwrap().ends_with('#'), "{problem}\n{file}");
        }
    }

    #[test]
    fn networks_secrets_and_names_are_validated_at_once() {
        let file = format!(
            "services:
  a: {{image: x, networks: [m, s], secrets: [k]}}
  {}: {{image: x}}
networks:
  m: {{attachable: true, driver: ipvlan}}
  s: {{ipam: {{config: [{{subnet: 10.0.0.1/24}}]}}}}
secrets:
  k: {{content: k, name: a b}}",
            "b".repeat(63)
        );

        let errors = stack(&[("compose.yaml", &file)]).unwrap_err().to_string();

        let expected = [
            "3:3: name must be 63",
            "5:25: the driver of",
            "6:23: invalid network config: ",
            "8:3: invalid name",
        ];
        assert_eq!(errors.lines().count(), expected.len(), "{errors}");
        for (error, expected) in errors.lines().zip(expected) {
            assert!(error.starts_with(&format!("compose.yaml:{expected}")), "{errors}");
        }
    }
}
