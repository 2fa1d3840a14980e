//! The stacks of a user with the role `deploy`, and the names that belong to them.

use model::{Labels, STACK_LABEL, Secret, User};
use store::View;

use crate::{Denied, refuse};

/// The length from which a name is not the start of an id by chance.
const ID_PREFIX_MIN: usize = 7;

/// A user with the role `deploy` in a state of the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub view: &'a View,
    pub user: &'a User,
}

pub(crate) fn stack_of(labels: &Labels) -> Option<&str> {
    labels.get(STACK_LABEL).map(String::as_str)
}

impl<'a> Scope<'a> {
    /// Returns `true` if the user has only some of the stacks.
    pub fn is_restricted(self) -> bool {
        !self.user.stacks.is_empty()
    }

    /// Returns `true` if an object with these labels is the user's.
    pub fn includes(self, labels: &Labels) -> bool {
        self.user.may_change(stack_of(labels))
    }

    /// Refuses an object that is not the user's.
    pub fn check_labels(self, labels: &Labels) -> Result<(), Denied> {
        if self.includes(labels) {
            return Ok(());
        }
        let object = match stack_of(labels) {
            Some(stack) => format!("the stack {stack}"),
            None => "an object outside of all stacks".to_owned(),
        };
        refuse(format!("concerns {object}; the user may change {}", self.user.stacks.join(", ")))
    }

    /// Refuses a secret that is not the user's, or has credentials of the cluster.
    pub fn check_secret(self, secret: &Secret) -> Result<(), Denied> {
        if self.view.is_cluster_secret(secret) {
            return refuse(format!(
                "concerns the secret {} of the ACME settings or of a DNS name",
                secret.spec.name
            ));
        }
        if self.is_restricted() && stack_of(&secret.spec.labels).is_none() {
            let (kind, name) = (secret.kind, &secret.spec.name);
            return refuse(format!(
                "concerns the {kind} {name}, which is outside of all stacks: it lacks the label {STACK_LABEL}"
            ));
        }
        self.check_labels(&secret.spec.labels)
    }

    /// Refuses an object of another stack. Those outside of all stacks are shared.
    pub fn check_shared(self, labels: &Labels) -> Result<(), Denied> {
        stack_of(labels).map_or(Ok(()), |_| self.check_labels(labels))
    }

    /// Refuses a new name that another stack has, or may need: `stack deploy` names objects `STACK_NAME`.
    pub fn check_name(self, kind: &str, name: &str, labels: &Labels) -> Result<(), Denied> {
        if name.contains('_') {
            return self.check_prefix(kind, name, labels);
        }
        // Commands look for a name before they look for the start of an id.
        let services = self.view.services().map(|it| it.id.to_string());
        let networks = self.view.networks().map(|it| it.id.to_string());
        let mut ids = services.chain(networks).chain(self.view.secrets().map(|it| it.id.to_string()));
        match self.is_restricted() && name.len() >= ID_PREFIX_MIN && ids.any(|id| id.starts_with(name)) {
            true => refuse(format!("uses the {kind} {name}, which is the start of another object's id")),
            false => Ok(()),
        }
    }

    /// Refuses a name unless the stack of these labels is the longest one with which it starts.
    pub fn check_prefix(self, kind: &str, name: &str, labels: &Labels) -> Result<(), Denied> {
        let Some(own) = stack_of(labels).filter(|_| self.is_restricted()) else { return Ok(()) };
        if !name.starts_with(own) || !has_prefix(name, own) {
            return refuse(format!("uses the {kind} {name}, which does not start with {own}_"));
        }
        self.check_unclaimed(kind, name, own)
    }

    /// Refuses a name that starts with another known stack, unless `own` is at least as long.
    pub fn check_unclaimed(self, kind: &str, name: &str, own: &str) -> Result<(), Denied> {
        let is_owner = |stack: &&str| {
            stack.len() > own.len() && has_prefix(name, stack) && !self.user.may_change(Some(stack))
        };
        match self.known_stacks().find(is_owner) {
            Some(stack) => refuse(format!("uses the {kind} {name}, which belongs to the stack {stack}")),
            None => Ok(()),
        }
    }

    /// Returns the stacks that have an object or a user, with repetitions.
    fn known_stacks(self) -> impl Iterator<Item = &'a str> {
        let services = self.view.services().map(|service| &*service.spec.labels);
        let networks = self.view.networks().map(|network| &network.spec.labels);
        let secrets = self.view.secrets().map(|secret| &secret.spec.labels);
        let users = self.view.cluster().into_iter().flat_map(|cluster| cluster.users.values());
        let of_users = users.flat_map(|user| &user.stacks).map(|pattern| pattern.trim_end_matches('*'));
        services.chain(networks).chain(secrets).filter_map(stack_of).chain(of_users)
    }
}

/// Returns `true` for `STACK_…` in any case, as DNS compares names.
fn has_prefix(name: &str, stack: &str) -> bool {
    name.split_at_checked(stack.len())
        .is_some_and(|(start, rest)| start.eq_ignore_ascii_case(stack) && rest.starts_with('_'))
}
