//! The variables that replace the `.env` of a stack. They are in its record, which no client can list, mount or remove.

use authorization::Operation;
use engine_json::StackEnvUpdate;
use model::{FormatVersion, StackRecord, StackVariables};
use store::{Change, View};

use crate::{Control, Error, ErrorKind};

impl Control {
    /// Returns the variables of a stack to a client that may deploy it.
    pub async fn stack_variables(&self, stack: &str) -> Result<StackVariables, Error> {
        let view = self.linearizable_view().await?;
        self.authorize_release(&view, stack)?;
        Ok(stored(&view, stack).cloned().unwrap_or_default())
    }

    /// Changes the variables of a stack, which need not exist. Its services change with the next deployment.
    pub async fn update_stack_variables(&self, stack: &str, update: &StackEnvUpdate) -> Result<(), Error> {
        let updated = self.proposer.update(|view| {
            // A variable can end up in any setting of an administrator's deployment.
            self.proposer.authorize(view, Operation::Administer("changes the variables of a stack"))?;
            Ok::<_, Error>(vec![put(view, stack, updated_variables(view, stack, update)?)])
        });
        updated.await.map(drop)
    }

    /// Gives a stack without variables those of a saved state.
    pub(crate) async fn restore_stack_variables(&self, saved: &View, stack: &str) -> Result<(), Error> {
        let Some(variables) = stored(saved, stack) else { return Ok(()) };
        let restored = self.proposer.update(|view| {
            if stored(view, stack).is_some() {
                return Ok(Vec::new());
            }
            check_format(view)?;
            Ok::<_, Error>(vec![put(view, stack, variables.clone())])
        });
        restored.await.map(drop)
    }
}

fn stored<'v>(view: &'v View, stack: &str) -> Option<&'v StackVariables> {
    view.stack_record(stack)?.variables.as_ref()
}

fn put(view: &View, stack: &str, variables: StackVariables) -> Change {
    let mut record =
        view.stack_record(stack).map_or_else(|| StackRecord::new(stack), |it| StackRecord::clone(it));
    let former = record.variables.take().unwrap_or_default().values.into_keys();
    record.deployments.add_removed_variables(former.filter(|name| !variables.values.contains_key(name)));
    record.variables = (!variables.values.is_empty()).then_some(variables);
    Change::Put(record.into())
}

fn updated_variables(view: &View, stack: &str, update: &StackEnvUpdate) -> Result<StackVariables, Error> {
    let StackEnvUpdate { set, unset, is_import, env_file_group } = update;
    check_format(view)?;
    model::check_stack_name(stack)?;
    let mut variables = stored(view, stack).cloned().unwrap_or_default();
    for name in unset {
        if variables.values.remove(name).is_none() {
            return Err(Error::new(ErrorKind::NotFound, format!("stack {stack} has no variable {name:?}")));
        }
    }
    variables.values.extend(set.clone());
    variables.env_file_group = env_file_group.or(variables.env_file_group);
    variables.validate()?;
    if stored(view, stack).is_none() && !is_import {
        check_first_variable(view, stack)?;
    }
    Ok(variables)
}

fn check_format(view: &View) -> Result<(), Error> {
    if view.format() >= FormatVersion::V7 {
        return Ok(());
    }
    let text = format!(
        "the variables of stacks require format 7, and the active format of the cluster is {}: `drover info` shows \
         what it waits for",
        view.format()
    );
    Err(Error::new(ErrorKind::FailedPrecondition, text))
}

/// Refuses a first variable that would hide the others of a `.env` from the next deployment.
fn check_first_variable(view: &View, stack: &str) -> Result<(), Error> {
    let verb = match view.stack_record(stack).and_then(|record| record.deployments.has_read_env_file()) {
        Some(true) => "has read",
        None if view.services_of_stack(stack).next().is_some() => "may have read",
        Some(false) | None => return Ok(()),
    };
    let text = format!(
        "stack {stack} {verb} a .env file, which stored variables replace as a whole: first run `drover stack env \
         import {stack} FILE` with a file of all its variables"
    );
    Err(Error::new(ErrorKind::FailedPrecondition, text))
}

#[cfg(test)]
mod tests {
    use model::StackInput;
    use testkit::notation;

    use super::*;

    /// Returns a cluster with the stack `shop`, whose last deployment has read these env files, if it is recorded.
    fn cluster(env_files: Option<&str>) -> View {
        let mut view = notation::parse("cluster | web stack=shop");
        let mut record = StackRecord::new("shop");
        record.deployments.inputs.extend(env_files.map(|files| StackInput {
            env_files: files.split_whitespace().map(str::to_owned).collect(),
            ..StackInput::default()
        }));
        view.apply(view.index() + 1, notation::NOW, [Change::Put(record.into())]).unwrap();
        view
    }

    /// Applies a command such as `set A=1`, and returns the variables or the error.
    fn run(view: &mut View, stack: &str, command: &str) -> String {
        let mut update =
            StackEnvUpdate { is_import: command.starts_with("import"), ..StackEnvUpdate::default() };
        for word in command.split(' ').skip(1) {
            if let Some((name, value)) = word.split_once('=') {
                update.set.insert(name.to_owned(), value.to_owned());
            } else {
                update.unset.insert(word.to_owned());
            }
        }
        let change = match updated_variables(view, stack, &update) {
            Ok(variables) => put(view, stack, variables),
            Err(error) => return error.message,
        };
        view.apply(view.index() + 1, notation::NOW, [change]).unwrap();
        format!("{:?}", stored(view, stack).map(|variables| &variables.values))
    }

    #[test]
    fn first_variable_does_not_hide_the_others_of_an_env_file() {
        for (env_files, stack, command, expected) in [
            (Some(".env"), "shop", "set A=1", "stack shop has read a .env file"),
            (None, "shop", "set A=1", "stack shop may have read a .env file"),
            (Some(".env"), "shop", "import A=1", "Some("),
            (Some("prod.env"), "shop", "set A=1", "Some("),
            (Some(""), "shop", "set A=1", "Some("),
            (None, "new", "set A=1", "Some("),
            (None, "a b", "set A=1", "invalid stack name"),
        ] {
            let result = run(&mut cluster(env_files), stack, command);

            assert!(result.starts_with(expected), "{env_files:?} {stack} {command}: {result}");
        }
    }

    #[test]
    fn update_changes_only_the_named_variables_or_nothing() {
        let mut view = cluster(Some(".env"));

        for (command, expected) in [
            ("import A=1 B=2", r#"Some({"A": "1", "B": "2"})"#),
            ("set B=$3", r#"Some({"A": "1", "B": "$3"})"#),
            ("set A=9 COMPOSE_FILE=a", "COMPOSE_FILE cannot be stored"),
            ("unset A C", r#"stack shop has no variable "C""#),
            ("import C=", r#"Some({"A": "1", "B": "$3", "C": ""})"#),
            ("unset A B C", "None"),
        ] {
            let result = run(&mut view, "shop", command);

            assert!(result.starts_with(expected), "{command}: {result}");
        }
    }
}
