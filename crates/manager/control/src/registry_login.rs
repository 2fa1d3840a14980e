//! The registry credentials of the cluster.

use std::collections::BTreeSet;

use model::{Cluster, RegistryAuth, RegistryLogin};
use store::{Change, View};

use crate::user::find_cluster;
use crate::{Control, Error, ErrorKind};

/// The maximum number of logins. Each write of the cluster object contains them all.
const LOGINS_MAX: usize = 200;
/// Their maximum size together, which leaves the cluster object room in a log entry.
const LOGINS_BYTES_MAX: usize = 256 << 10;

/// The values of [`RegistryLogin::stack`] that a request names.
pub type Grants = BTreeSet<Option<String>>;

impl Control {
    /// Stores credentials for each grant, or without any renews the logins of this user name. Returns the written logins.
    pub async fn log_in_to_registry(
        &self,
        registry: &str,
        grants: &Grants,
        username: String,
        auth: RegistryAuth,
    ) -> Result<Vec<RegistryLogin>, Error> {
        let login = RegistryLogin {
            registry: registry.to_owned(),
            stack: None,
            username,
            auth,
            updated_at: (self.clock)(),
        };
        let mut written = Vec::new();
        let stored = self.proposer.update(|view| {
            written = for_grants(view.registry_logins(), &login, grants)?;
            replacement(view, merge(view.registry_logins(), &written)?)
        });
        stored.await?;
        Ok(written)
    }

    /// Removes the logins of a registry with these grants, or without any all of them.
    pub async fn log_out_of_registry(&self, registry: &str, grants: &Grants) -> Result<(), Error> {
        let removed = self
            .proposer
            .update(|view| replacement(view, without(view.registry_logins(), registry, grants)?));
        removed.await.map(drop)
    }
}

fn replacement(view: &View, registry_logins: Vec<RegistryLogin>) -> Result<Vec<Change>, Error> {
    Ok(vec![Change::Put(Cluster { registry_logins, ..find_cluster(view)?.clone() }.into())])
}

/// Returns a copy of a login for each grant.
fn for_grants(
    current: &[RegistryLogin],
    login: &RegistryLogin,
    grants: &Grants,
) -> Result<Vec<RegistryLogin>, Error> {
    let RegistryLogin { registry, username, .. } = login;
    let renewed = current.iter().filter(|it| it.registry == *registry && it.username == *username);
    let grants =
        if grants.is_empty() { renewed.map(|it| it.stack.clone()).collect() } else { grants.clone() };
    if grants.is_empty() {
        let text =
            format!("there is no login of {username} for {registry} to renew: add --stack or --all-services");
        return Err(Error::new(ErrorKind::Invalid, text));
    }
    if grants.iter().flatten().any(|stack| stack.is_empty() || stack.contains([',', ' '])) {
        return Err(Error::new(ErrorKind::Invalid, "each --stack takes one name or pattern"));
    }
    check_limits(grants.len(), grants.len().saturating_mul(size_bytes(login)))?;
    Ok(grants.into_iter().map(|stack| RegistryLogin { stack, ..login.clone() }).collect())
}

fn merge(current: &[RegistryLogin], new: &[RegistryLogin]) -> Result<Vec<RegistryLogin>, Error> {
    let key = |login: &RegistryLogin| (login.registry.clone(), login.stack.clone());
    // The sort is stable, so that a new login displaces the current one.
    let mut logins = [new, current].concat();
    logins.sort_by_key(key);
    logins.dedup_by_key(|login| key(login));
    check_limits(logins.len(), logins.iter().map(size_bytes).sum())?;
    Ok(logins)
}

fn without(current: &[RegistryLogin], registry: &str, grants: &Grants) -> Result<Vec<RegistryLogin>, Error> {
    let is_named = |login: &RegistryLogin| {
        login.registry == registry && (grants.is_empty() || grants.contains(&login.stack))
    };
    let (removed, kept): (Vec<_>, Vec<_>) = current.iter().cloned().partition(is_named);
    if removed.len() < grants.len().max(1) {
        let text =
            format!("no such login for {registry}: `drover registry ls` shows the logins and their stacks");
        return Err(Error::new(ErrorKind::NotFound, text));
    }
    Ok(kept)
}

fn size_bytes(login: &RegistryLogin) -> usize {
    let RegistryLogin { registry, stack, username, auth, updated_at: _ } = login;
    registry.len() + stack.as_ref().map_or(0, String::len) + username.len() + auth.0.len()
}

fn check_limits(count: usize, bytes: usize) -> Result<(), Error> {
    if count <= LOGINS_MAX && bytes <= LOGINS_BYTES_MAX {
        return Ok(());
    }
    let text = format!(
        "a cluster has at most {LOGINS_MAX} registry logins with {} KiB together: grant them by patterns, or remove others",
        LOGINS_BYTES_MAX >> 10
    );
    Err(Error::new(ErrorKind::Invalid, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grants(stacks: &str) -> Grants {
        stacks.split_whitespace().map(|stack| Some(stack.to_owned())).collect()
    }

    fn log_in(
        current: &[RegistryLogin],
        [registry, username, password, stacks]: [&str; 4],
    ) -> Result<Vec<RegistryLogin>, Error> {
        let login = RegistryLogin {
            registry: registry.into(),
            stack: None,
            username: username.into(),
            auth: RegistryAuth(password.into()),
            updated_at: model::Timestamp(0),
        };
        merge(current, &for_grants(current, &login, &grants(stacks))?)
    }

    fn passwords(logins: Result<Vec<RegistryLogin>, Error>) -> String {
        logins.unwrap().into_iter().map(|login| login.auth.0).collect()
    }

    #[test]
    fn renewal_and_logout_change_only_the_named_logins() {
        let requests = [["r", "ci", "1", "a b"], ["r", "other", "2", "c"], ["s", "ci", "3", "a"]];
        let logins = requests.into_iter().fold(Vec::new(), |logins, it| log_in(&logins, it).unwrap());

        assert_eq!(passwords(log_in(&logins, ["r", "ci", "9", ""])), "9923");
        assert_eq!(passwords(log_in(&logins, ["r", "new", "9", "b"])), "1923");
        assert_eq!(passwords(without(&logins, "r", &grants("a"))), "123");
        assert_eq!(passwords(without(&logins, "r", &grants(""))), "3");
        assert!(log_in(&logins, ["r", "new", "9", ""]).is_err());
        assert!(log_in(&logins, ["r", "ci", "9", "a,b"]).is_err());
        assert!(without(&logins, "r", &grants("a typo")).is_err());
        assert!(without(&logins, "typo", &grants("")).is_err());
    }

    #[test]
    fn logins_are_limited_in_number_and_size() {
        let stacks: Vec<_> = (0..LOGINS_MAX).map(|number| number.to_string()).collect();
        let full = log_in(&[], ["r", "ci", "1", &stacks.join(" ")]).unwrap();

        assert!(log_in(&full, ["r", "ci", "2", ""]).is_ok());
        assert!(log_in(&full, ["r", "ci", "2", "more"]).is_err());
        assert!(log_in(&full, ["r", "ci", &"2".repeat(2000), ""]).is_err());
    }
}
