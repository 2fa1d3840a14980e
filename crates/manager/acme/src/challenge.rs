//! The response to the challenge of an order: on all nodes, or in the DNS.

use std::time::Duration;

use dns_provider::{Action, Provider, Record};
use instant_acme::{AuthorizationStatus, ChallengeStatus, Order};
use model::{Certificate, DnsRecord};

use crate::CertificateController;
use crate::error::{self, Error};
use crate::plan::OrderRequest;

/// Longer than managers need to find a node down.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Solver<'a> {
    controller: &'a CertificateController,
    request: &'a OrderRequest,
    provider: Option<Provider>,
    /// The time that the DNS may take.
    pub propagation_time_max: Duration,
    is_published: bool,
    /// The reason why the record was not seen on all name servers.
    propagation_error: Option<dns_provider::Error>,
}

impl<'a> Solver<'a> {
    pub fn new(controller: &'a CertificateController, request: &'a OrderRequest) -> Result<Self, Error> {
        let read = |secret| control::dns_config(&controller.proposer.view(), secret);
        let config = request.settings.dns_secret(&request.host).map(read).transpose()?;
        let propagation_time_max = config.as_ref().map(|it| it.propagation_time_max()).unwrap_or_default();
        let connect = |config| controller.connector.dns_provider(config, &request.settings.ca_pem);
        let provider = config.map(connect).transpose()?;
        Ok(Self {
            controller,
            request,
            provider,
            propagation_time_max,
            is_published: false,
            propagation_error: None,
        })
    }

    /// Publishes the response, and then requests the validation. It may be repeated after any error.
    pub async fn answer(&mut self, order: &mut Order) -> Result<(), Error> {
        let mut authorizations = order.authorizations();
        let Some(mut authorization) = authorizations.next().await.transpose()? else { return Ok(()) };
        if authorization.status != AuthorizationStatus::Pending {
            return Ok(());
        }
        let mut types = self.request.challenges().into_iter();
        let offered = types.find(|wanted| authorization.challenges.iter().any(|it| it.r#type == *wanted));
        let mut challenge =
            offered.and_then(|offered| authorization.challenge(offered)).ok_or(Error::NoChallenge)?;
        if !self.is_published {
            let response = challenge.key_authorization();
            match &self.provider {
                Some(provider) => {
                    self.propagation_error = self.publish_record(provider, response.dns_value()).await?
                }
                None => self.publish_on_nodes(response.as_str()).await?,
            }
            self.is_published = true;
        }
        if challenge.status == ChallengeStatus::Pending {
            challenge.set_ready().await?;
        }
        Ok(())
    }

    /// Waits until all nodes have the response: the server may connect to any of them.
    async fn publish_on_nodes(&self, response: &str) -> Result<(), Error> {
        let store = |certificate: &mut Certificate| certificate.key_authorization = Some(response.to_owned());
        let log_index = self.controller.update_certificate(&self.request.host, store).await?;
        let mut applied_by_all = self.controller.applied_by_all.clone();
        let applied =
            tokio::time::timeout(APPLY_TIMEOUT, applied_by_all.wait_for(|applied| *applied >= log_index));
        if !applied.await.is_ok_and(|applied| applied.is_ok()) {
            return Err(Error::ChallengeNotApplied);
        }
        Ok(())
    }

    /// A failed check of the name servers ends no order: the ACME server may see other ones than this manager.
    async fn publish_record(
        &self,
        provider: &Provider,
        value: String,
    ) -> Result<Option<dns_provider::Error>, Error> {
        self.remove_record().await;
        let stored = DnsRecord { name: provider.record_name(&self.request.host), value };
        // Stored first, so that another leader can remove it.
        self.controller
            .update_certificate(&self.request.host, |it| it.dns_record = Some(stored.clone()))
            .await?;
        let record = Record { name: &stored.name, value: &stored.value };
        provider.apply(Action::Add, record).await?;
        Ok(provider.wait_for(record).await.err())
    }

    /// Removes the record of this order or of an interrupted one. After an error, the next order tries again.
    pub async fn remove_record(&self) {
        let host = &self.request.host;
        let stored = self.controller.certificate(host).and_then(|it| it.dns_record.clone());
        let Some((provider, DnsRecord { name, value })) = self.provider.as_ref().zip(stored) else { return };
        let removed = async {
            provider.apply(Action::Remove, Record { name: &name, value: &value }).await?;
            Ok::<_, Error>(self.controller.update_certificate(host, |it| it.dns_record = None).await?)
        };
        if let Err(error) = removed.await {
            tracing::warn!(name, %error, "cannot remove the TXT record of a challenge");
        }
    }

    /// Adds what is known about the DNS record to a failed validation.
    pub fn explain(&self, error: Error) -> Error {
        let (Some(provider), Error::Validation(problem)) = (&self.provider, &error) else { return error };
        let advice = match &self.propagation_error {
            Some(error @ dns_provider::Error::Alias { target }) => {
                format!("{error}; set record_name={target} in a secret for the provider of that zone")
            }
            Some(error) => {
                format!("{}; check it, or raise propagation_timeout", error::describe_chain(error))
            }
            None => "check the delegation of the zone, or raise propagation_delay".to_owned(),
        };
        Error::DnsValidation {
            name: provider.record_name(&self.request.host),
            advice,
            detail: error::describe(problem),
        }
    }
}
