//! Users of the Engine API.

use std::time::{Duration, UNIX_EPOCH};

use identity::{RootCa, UserCredentials};
use model::{Cluster, User, UserRole};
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

impl Control {
    /// Creates a user, and issues a certificate that is valid for some time.
    pub async fn create_user(
        &self,
        name: &str,
        role: UserRole,
        stacks: Vec<String>,
        validity: Duration,
    ) -> Result<NewUserCredentials, Error> {
        User::validate(name, role, &stacks)?;
        let view = self.linearizable_view().await?;
        let cluster = find_cluster(&view)?;
        check_new(cluster, name)?;
        let signing = cluster.root_rotation.as_ref().map_or(&cluster.root_ca, |rotation| &rotation.root_ca);
        let now = (self.clock)();
        let time = UNIX_EPOCH + Duration::from_nanos(u64::try_from(now.0).unwrap_or(0));
        let issued = RootCa::from_pem(&signing.certificate_pem, Some(&signing.key_pem))
            .and_then(|root| UserCredentials::issue(&root, name, validity, time));
        let credentials = issued.map_err(|error| Error::new(ErrorKind::Unavailable, error.to_string()))?;
        let user = User {
            role,
            stacks,
            certificate_digest: credentials.digest.to_vec(),
            created_at: now,
            expires_at: now.plus(validity),
        };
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

pub(crate) fn find_cluster(view: &View) -> Result<&Cluster, Error> {
    view.cluster().map(AsRef::as_ref).ok_or_else(|| Error::not_found("cluster", "default"))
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
