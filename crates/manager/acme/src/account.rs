//! The account of the cluster, which is registered with the first order.

use consensus::UpdateError;
use instant_acme::{Account, NewAccount};
use model::{AcmeAccount, SecretData};
use store::Change;

use crate::CertificateController;
use crate::error::Error;
use crate::plan::OrderRequest;
use crate::transport::Transport;

impl CertificateController {
    /// Returns the account at the server of an order, with the present contact address.
    pub(crate) async fn account(
        &self,
        request: &OrderRequest,
        transport: &Transport,
    ) -> Result<Account, Error> {
        let _guard = self.account_lock.lock().await;
        let (directory, email) = (&request.directory, &request.settings.email);
        let contact = format!("mailto:{email}");
        let contacts: &[&str] = if email.is_empty() { &[] } else { &[&contact] };
        let builder = Account::builder_with_http(Box::new(transport.clone()));
        let stored = self.proposer.view().cluster().and_then(|cluster| cluster.acme_account.clone());
        if let Some(stored) = stored.filter(|stored| stored.directory == *directory) {
            let credentials =
                serde_json::from_slice(&stored.credentials.0).map_err(instant_acme::Error::from)?;
            let account = builder.from_credentials(credentials).await?;
            if stored.email != *email {
                account.update_contacts(contacts).await?;
                self.store_account(Some(AcmeAccount { email: email.clone(), ..stored })).await?;
            }
            return Ok(account);
        }
        let new =
            NewAccount { contact: contacts, terms_of_service_agreed: true, only_return_existing: false };
        let (account, credentials) = builder.create(&new, directory.clone(), None).await?;
        let credentials = SecretData(serde_json::to_vec(&credentials).map_err(instant_acme::Error::from)?);
        self.store_account(Some(AcmeAccount {
            directory: directory.clone(),
            email: email.clone(),
            credentials,
        }))
        .await?;
        Ok(account)
    }

    pub(crate) async fn store_account(&self, account: Option<AcmeAccount>) -> Result<(), UpdateError> {
        let updated = self.proposer.update(|view| {
            let with_account = view
                .cluster()
                .map(|cluster| model::Cluster { acme_account: account.clone(), ..(**cluster).clone() });
            Ok::<_, UpdateError>(
                with_account.map(|cluster| Change::Put(cluster.into())).into_iter().collect(),
            )
        });
        updated.await.map(drop)
    }
}
