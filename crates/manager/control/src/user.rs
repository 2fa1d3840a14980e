//! Users of the Engine API.

use std::time::{Duration, UNIX_EPOCH};

use identity::{RootCa, UserCredentials};
use model::{Cluster, Timestamp, User, UserEdit, UserRole};
use store::{Change, View};

use crate::{Control, Error, error::ErrorKind};

/// The maximum number of users. Each write of the cluster object contains them all.
const USERS_MAX: usize = 1000;

/// What a new user needs to connect.
pub struct NewUserCredentials {
    pub certificate_pem: String,
    pub key_pem: String,
    /// The roots that the user should trust.
    pub roots_pem: String,
}

/// What happens to the previous certificates of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserRenewal {
    /// Their clients have a day to switch, and their releases continue.
    Overlap,
    /// Their connections end, and their releases fail.
    Revoke,
}

impl Control {
    /// Creates a user, and issues a certificate that is valid for some time. A user with stacks has restricted reads.
    pub async fn create_user(
        &self,
        name: &str,
        role: UserRole,
        stacks: Vec<String>,
        validity: Duration,
        addresses: &[String],
    ) -> Result<NewUserCredentials, Error> {
        User::validate(name, role, &stacks)?;
        let view = self.linearizable_view().await?;
        let cluster = find_cluster(&view)?;
        check_new(cluster, name)?;
        let now = (self.clock)();
        let credentials = issue(cluster, name, validity, now)?;
        let mut user = User {
            role,
            has_restricted_reads: !stacks.is_empty(),
            stacks,
            grants: Vec::new(),
            addresses: Vec::new(),
            certificate_digest: credentials.digest.to_vec(),
            previous_certificates: Vec::new(),
            created_at: now,
            expires_at: now.plus(validity),
        };
        store_addresses(&mut user, addresses)?;
        let roots_pem = cluster.trusted_roots_pem();
        let inserted = self.proposer.update(|view| {
            let cluster = find_cluster(view)?;
            check_new(cluster, name)?;
            let mut cluster = cluster.clone();
            cluster.users.insert(name.to_owned(), user.clone());
            Ok::<_, Error>(vec![Change::Put(cluster.into())])
        });
        inserted.await?;
        let UserCredentials { certificate_pem, key_pem, digest: _ } = credentials;
        Ok(NewUserCredentials { certificate_pem, key_pem, roots_pem })
    }

    /// Replaces the certificate of a user.
    pub async fn renew_user(
        &self,
        name: &str,
        validity: Duration,
        renewal: UserRenewal,
        addresses: &[String],
    ) -> Result<NewUserCredentials, Error> {
        if renewal == UserRenewal::Revoke
            && self.proposer.principal.as_ref().is_some_and(|principal| principal.name == name)
        {
            let text = "--revoke ends the connections of the user, including this one: use SSH or another administrator";
            return Err(Error::new(ErrorKind::FailedPrecondition, text.to_owned()));
        }
        let view = self.linearizable_view().await?;
        let (cluster, now) = (find_cluster(&view)?, (self.clock)());
        let UserCredentials { certificate_pem, key_pem, digest } = issue(cluster, name, validity, now)?;
        let renewed = self.proposer.update(|view| {
            let mut cluster = find_cluster(view)?.clone();
            let user = cluster.users.get_mut(name).ok_or_else(|| Error::not_found("user", name))?;
            match renewal {
                UserRenewal::Revoke => user.previous_certificates.clear(),
                UserRenewal::Overlap => user.keep_certificate(now)?,
            }
            store_addresses(user, addresses)?;
            user.certificate_digest = digest.to_vec();
            (user.created_at, user.expires_at) = (now, now.plus(validity));
            Ok::<_, Error>(vec![Change::Put(cluster.into())])
        });
        renewed.await?;
        Ok(NewUserCredentials { certificate_pem, key_pem, roots_pem: cluster.trusted_roots_pem() })
    }

    /// Changes the stacks and grants of a user, who keeps the certificate.
    pub async fn update_user(&self, name: &str, edit: &UserEdit) -> Result<(), Error> {
        let updated = self.proposer.update(|view| {
            let mut cluster = find_cluster(view)?.clone();
            let user = cluster.users.get_mut(name).ok_or_else(|| Error::not_found("user", name))?;
            *user = user.edited(edit)?;
            User::validate(name, user.role, &user.stacks)?;
            Ok(vec![Change::Put(cluster.into())])
        });
        updated.await.map(drop)
    }

    /// Removes a user, whose certificate is refused from then on.
    pub async fn remove_user(&self, name: &str) -> Result<(), Error> {
        let removed = self.proposer.update(|view| {
            let mut cluster = find_cluster(view)?.clone();
            match cluster.users.remove(name) {
                Some(_) => Ok(vec![Change::Put(cluster.into())]),
                None => Err(Error::not_found("user", name)),
            }
        });
        removed.await.map(drop)
    }
}

/// Stores the addresses that a request names.
fn store_addresses(user: &mut User, addresses: &[String]) -> Result<(), Error> {
    if !addresses.is_empty() {
        user.set_addresses(addresses)?;
    }
    Ok(())
}

pub(crate) fn find_cluster(view: &View) -> Result<&Cluster, Error> {
    view.cluster().map(AsRef::as_ref).ok_or_else(|| Error::not_found("cluster", "default"))
}

fn issue(
    cluster: &Cluster,
    name: &str,
    validity: Duration,
    now: Timestamp,
) -> Result<UserCredentials, Error> {
    let signing = cluster.root_rotation.as_ref().map_or(&cluster.root_ca, |rotation| &rotation.root_ca);
    let time = UNIX_EPOCH + Duration::from_nanos(u64::try_from(now.0).unwrap_or(0));
    RootCa::from_pem(&signing.certificate_pem, Some(&signing.key_pem))
        .and_then(|root| UserCredentials::issue(&root, name, validity, time))
        .map_err(|error| Error::new(ErrorKind::Unavailable, error.to_string()))
}

fn check_new(cluster: &Cluster, name: &str) -> Result<(), Error> {
    if cluster.users.contains_key(name) {
        return Err(Error::new(ErrorKind::AlreadyExists, format!("user {name} already exists")));
    }
    if cluster.users.len() >= USERS_MAX {
        return Err(Error::new(
            ErrorKind::FailedPrecondition,
            format!("there are {USERS_MAX} users: remove others first"),
        ));
    }
    Ok(())
}
