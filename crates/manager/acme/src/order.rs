//! One order, from its creation to the certificate.

use std::time::Duration;

use instant_acme::{Account, Identifier, NewOrder, Order, OrderStatus};
use model::{FinalizedOrder, IssuedCertificate, SecretData, Timestamp};
use server_certificate::{ServerCertificate, generate};

use crate::challenge::Solver;
use crate::error::Error;
use crate::plan::OrderRequest;
use crate::retry::{PAUSE_MAX, Retries};
use crate::transport::Transport;
use crate::{CertificateController, renewal_info};

const ORDER_TIMEOUT: Duration = Duration::from_secs(300);
/// The first and the longest pause between two polls.
const POLL_INTERVAL: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// After this time, a finalized order whose certificate cannot be fetched gives way to a new one.
const RESUME_MAX: Duration = Duration::from_secs(24 * 3600);

/// Orders a certificate, or resumes the order that was finalized before an error or a change of the leader.
pub(crate) async fn place(
    controller: &CertificateController,
    request: &OrderRequest,
) -> Result<IssuedCertificate, Error> {
    let transport = Transport::new(&*controller.connector, &request.settings.ca_pem)?;
    let solver = Solver::new(controller, request)?;
    let timeout = ORDER_TIMEOUT + solver.propagation_time_max;
    let finalized = controller.certificate(&request.host).and_then(|it| it.finalized.clone());
    let finalized = finalized
        .filter(|it| it.directory == request.directory && it.resume_until > controller.proposer.now());
    let mut progress =
        OrderProgress { controller, request, transport, solver, finalized, order: None, is_answered: false };
    let result = tokio::time::timeout(timeout, progress.run()).await.unwrap_or(Err(Error::Timeout));
    progress.solver.remove_record().await;
    let Err(error) = result else { return result };
    if progress.finalized.is_some() && !progress.transport.is_transient(&error) {
        controller.update_certificate(&request.host, |certificate| certificate.finalized = None).await?;
    }
    if error.is_any(&["accountDoesNotExist"]) {
        controller.store_account(&request.directory, None).await?;
    }
    Err(progress.solver.explain(progress.transport.with_retry_after(error)))
}

struct OrderProgress<'a> {
    controller: &'a CertificateController,
    request: &'a OrderRequest,
    transport: Transport,
    solver: Solver<'a>,
    finalized: Option<FinalizedOrder>,
    order: Option<Order>,
    is_answered: bool,
}

impl OrderProgress<'_> {
    async fn run(&mut self) -> Result<IssuedCertificate, Error> {
        let (mut interval, mut retries) = (POLL_INTERVAL.0, Retries::default());
        loop {
            let pause = match self.step().await {
                Ok(Some(chain)) => return self.issued(&chain),
                Ok(None) => self.transport.retry_after().unwrap_or_default().clamp(interval, PAUSE_MAX),
                Err(error) if retries.is_bad_nonce(&error) => continue,
                // Nothing is lost yet, and the user learns the reason at once.
                Err(error) if self.order.is_none() => return Err(error),
                Err(error) => retries.pause(&error, &self.transport).ok_or(error)?,
            };
            tokio::time::sleep(pause).await;
            interval = POLL_INTERVAL.1.min(interval * 5 / 4);
        }
    }

    /// Does what the status of the order asks for, and returns the chain at last. It may be repeated after any error.
    async fn step(&mut self) -> Result<Option<String>, Error> {
        let order = match &mut self.order {
            Some(order) => {
                order.refresh().await?;
                order
            }
            None => {
                let account = self.controller.account(self.request, &self.transport).await?;
                let order = match &self.finalized {
                    Some(finalized) => account.order(finalized.url.clone()).await?,
                    None => self.create(&account).await?,
                };
                self.order.insert(order)
            }
        };
        match order.state().status {
            OrderStatus::Pending if !self.is_answered => {
                self.solver.answer(order).await?;
                self.is_answered = true;
            }
            OrderStatus::Pending | OrderStatus::Processing => {}
            OrderStatus::Ready => {
                let finalized = match self.finalized.take() {
                    Some(finalized) => finalized,
                    None => store_key(self.controller, self.request, order.url()).await?,
                };
                let key = &self.finalized.insert(finalized).key_pem.0;
                order.finalize_csr(&generate::signing_request(&self.request.host, key)?).await?;
            }
            OrderStatus::Valid => return Ok(order.certificate().await?),
            OrderStatus::Invalid => return Err(reason_of_failure(order).await?),
        }
        Ok(None)
    }

    async fn create(&self, account: &Account) -> Result<Order, Error> {
        let OrderRequest { host, directory, settings, .. } = self.request;
        let mut offered: Vec<String> = account.profiles().map(|it| it.name.to_owned()).collect();
        // A profile that is tried on a staging server must not stop the renewals of other issuers.
        let is_configured = settings.directory.as_ref() == Some(directory);
        let profile = settings.profile.as_ref().filter(|profile| is_configured || offered.contains(profile));
        if let Some(profile) = profile.filter(|profile| !offered.contains(profile)) {
            offered.sort();
            return Err(Error::UnknownProfile { profile: profile.clone(), offered });
        }
        let identifiers = [Identifier::Dns(host.clone())];
        let new = || profile.iter().fold(NewOrder::new(&identifiers), |new, name| new.profile(name));
        let present = self.controller.certificate(host).and_then(|it| it.issued.clone());
        let present = present.filter(|issued| issued.directory == *directory);
        // This exempts a renewal from rate limits. The server may lack the feature, or know another replacement.
        if let Some(replaced) = present.as_ref().and_then(renewal_info::identifier) {
            match account.new_order(&new().replaces(replaced)).await.map_err(Error::from) {
                Err(error) if !self.transport.is_transient(&error) => {
                    tracing::debug!(host, %error, "ordering without naming the replaced certificate");
                }
                result => return result,
            }
        }
        Ok(account.new_order(&new()).await?)
    }

    fn issued(&self, chain: &str) -> Result<IssuedCertificate, Error> {
        let key = self.finalized.as_ref().ok_or(server_certificate::Error::KeyMismatch)?;
        let pem = [chain.trim_end().as_bytes(), b"\n", &key.key_pem.0].concat();
        let ServerCertificate { not_before, not_after, .. } = ServerCertificate::from_pem([pem.as_slice()])?;
        let [not_before, not_after] = [not_before, not_after].map(Timestamp::from_seconds);
        let (directory, received_at) = (self.request.directory.clone(), self.controller.proposer.now());
        Ok(IssuedCertificate { pem: SecretData(pem), directory, not_before, not_after, received_at })
    }
}

/// Creates the key of an order, and stores it before the server issues a certificate, since servers limit those.
async fn store_key(
    controller: &CertificateController,
    request: &OrderRequest,
    url: &str,
) -> Result<FinalizedOrder, Error> {
    let finalized = FinalizedOrder {
        directory: request.directory.clone(),
        url: url.to_owned(),
        key_pem: SecretData(generate::key_pem()?),
        resume_until: controller.proposer.now().plus(RESUME_MAX),
    };
    controller.update_certificate(&request.host, |it| it.finalized = Some(finalized.clone())).await?;
    Ok(finalized)
}

async fn reason_of_failure(order: &mut Order) -> Result<Error, Error> {
    let of_order = order.state().error.clone();
    let mut authorizations = order.authorizations();
    if let Some(mut authorization) = authorizations.next().await.transpose()?
        && let Some(problem) =
            authorization.refresh().await?.challenges.iter().find_map(|challenge| challenge.error.clone())
    {
        return Ok(Error::Validation(Box::new(problem)));
    }
    Ok(of_order.map_or(Error::InvalidOrder, |problem| instant_acme::Error::Api(problem).into()))
}
