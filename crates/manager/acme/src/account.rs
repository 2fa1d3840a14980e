//! The accounts of the cluster, each of which is registered with the first order at its server.

use consensus::UpdateError;
use control::ExternalAccount;
use instant_acme::{Account, AccountBuilder, ExternalAccountKey, NewAccount};
use model::{AcmeAccount, SecretData};
use store::Change;

use crate::CertificateController;
use crate::error::{self, Error};
use crate::plan::OrderRequest;
use crate::transport::Transport;

/// Only its account can revoke a certificate, and some keys for external account binding work once.
const ACCOUNTS_MAX: usize = 8;

impl CertificateController {
    /// Returns the account at the server of an order. Its contact address is no reason to fail.
    pub(crate) async fn account(
        &self,
        request: &OrderRequest,
        transport: &Transport,
    ) -> Result<Account, Error> {
        let guard = self.account_lock.lock().await;
        let Some(stored) = self.stored_account(&request.directory) else {
            return self.register(request, transport).await;
        };
        drop(guard);
        let (account, email) = (open(&stored, transport).await?, request.settings.email.clone());
        if stored.email == email {
            return Ok(account);
        }
        let contact_error =
            match account.update_contacts(contact(&email).as_deref().as_slice()).await.map_err(Error::from) {
                Ok(()) => None,
                Err(error) if transport.is_transient(&error) => return Err(error),
                Err(error) => Some(error.reason()),
            };
        self.store_account(&request.directory, Some(AcmeAccount { email, contact_error, ..stored })).await?;
        Ok(account)
    }

    async fn register(&self, request: &OrderRequest, transport: &Transport) -> Result<Account, Error> {
        let (directory, email) = (&request.directory, request.settings.email.clone());
        let read = |secret| control::external_account(&self.proposer.view(), secret);
        let binding = request.settings.eab_secret.as_deref().map(read).transpose()?;
        let binding =
            binding.map(|ExternalAccount { key_id, hmac_key }| ExternalAccountKey::new(key_id, &hmac_key.0));
        let (mut address, mut contact_error) = (contact(&email), None);
        let (account, credentials) = loop {
            let contact = address.as_deref();
            let new = NewAccount {
                contact: contact.as_slice(),
                terms_of_service_agreed: true,
                only_return_existing: false,
            };
            match builder(transport)
                .create(&new, directory.clone(), binding.as_ref())
                .await
                .map_err(Error::from)
            {
                Err(error) if address.is_some() && error.is_any(&error::CONTACT_PROBLEMS) => {
                    (address, contact_error) = (None, Some(error.reason()));
                }
                Err(error) if error.is_any(&["externalAccountRequired"]) => {
                    return Err(Error::NoExternalAccount);
                }
                result => break result?,
            }
        };
        let credentials = SecretData(serde_json::to_vec(&credentials).map_err(instant_acme::Error::from)?);
        let stored = AcmeAccount {
            directory: directory.clone(),
            email,
            credentials,
            contact_error,
            others: Vec::new(),
        };
        self.store_account(directory, Some(stored)).await?;
        Ok(account)
    }

    pub(crate) fn stored_account(&self, directory: &str) -> Option<AcmeAccount> {
        self.proposer.view().cluster()?.acme_account.as_ref()?.find(directory).cloned()
    }

    /// Replaces or removes the account at one server.
    pub(crate) async fn store_account(
        &self,
        directory: &str,
        account: Option<AcmeAccount>,
    ) -> Result<(), UpdateError> {
        let updated = self.proposer.update(|view| {
            let Some(mut cluster) = view.cluster().map(|it| (**it).clone()) else { return Ok(Vec::new()) };
            cluster.acme_account = replace(cluster.acme_account.as_ref(), directory, account.as_ref());
            Ok::<_, UpdateError>(vec![Change::Put(cluster.into())])
        });
        updated.await.map(drop)
    }
}

pub(crate) async fn open(stored: &AcmeAccount, transport: &Transport) -> Result<Account, Error> {
    let credentials = serde_json::from_slice(&stored.credentials.0).map_err(instant_acme::Error::from)?;
    Ok(builder(transport).from_credentials(credentials).await?)
}

fn builder(transport: &Transport) -> AccountBuilder {
    Account::builder_with_http(Box::new(transport.clone()))
}

fn contact(email: &str) -> Option<String> {
    (!email.is_empty()).then(|| format!("mailto:{email}"))
}

fn replace(stored: Option<&AcmeAccount>, directory: &str, new: Option<&AcmeAccount>) -> Option<AcmeAccount> {
    let kept = stored.into_iter().flat_map(AcmeAccount::all).filter(|it| it.directory != directory);
    let mut all = new
        .into_iter()
        .chain(kept)
        .take(ACCOUNTS_MAX)
        .map(|it| AcmeAccount { others: Vec::new(), ..it.clone() });
    let first = all.next()?;
    Some(AcmeAccount { others: all.collect(), ..first })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_at_the_last_eight_servers_are_kept() {
        let mut stored = None;

        for directory in "abcdefghid".chars().map(String::from) {
            let account = AcmeAccount { directory, ..AcmeAccount::default() };
            stored = replace(stored.as_ref(), &account.directory, Some(&account));
        }

        let directories = |it: &AcmeAccount| it.all().map(|it| it.directory.clone()).collect::<String>();
        assert_eq!(directories(stored.as_ref().unwrap()), "dihgfecb");
        assert_eq!(directories(&replace(stored.as_ref(), "d", None).unwrap()), "ihgfecb");
    }
}
