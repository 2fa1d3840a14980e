//! One order, from its creation to the certificate.

use std::time::Duration;

use instant_acme::{AuthorizationStatus, Identifier, NewOrder, Order, OrderStatus};
use model::{ChallengeType, IssuedCertificate, SecretData, Timestamp};
use server_certificate::ServerCertificate;
use server_certificate::generate::{SigningRequest, signing_request};

use crate::CertificateController;
use crate::error::{self, Error};
use crate::plan::OrderRequest;
use crate::transport::Transport;

const ORDER_TIMEOUT: Duration = Duration::from_secs(300);
/// Longer than managers need to find a node down.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The first and the longest pause between two polls.
const POLL_INTERVAL: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// The library gives up after three rejected nonces in a row. This is how often a step may then be repeated.
const NONCE_RETRIES_MAX: u32 = 20;

/// Orders a certificate.
pub(crate) async fn place(
    controller: &CertificateController,
    request: &OrderRequest,
) -> Result<IssuedCertificate, Error> {
    let transport = Transport::new(&*controller.connector, &request.settings.ca_pem)?;
    let signing_request = signing_request(&request.host)?;
    let mut progress = OrderProgress {
        controller,
        request,
        transport,
        signing_request,
        order: None,
        is_challenge_ready: false,
    };
    let result = tokio::time::timeout(ORDER_TIMEOUT, progress.run()).await.unwrap_or(Err(Error::Timeout));
    let error = match result {
        Ok(chain) => return issued(chain, &progress.signing_request.key_pem, &request.directory),
        Err(error) => error,
    };
    if let Some(problem) = error.problem("rateLimited") {
        return Err(Error::RateLimited {
            detail: error::describe(problem),
            retry_after: progress.transport.retry_after(),
        });
    }
    if error.problem("accountDoesNotExist").is_some() {
        controller.store_account(None).await?;
    }
    Err(error)
}

fn issued(chain: String, key_pem: &str, directory: &str) -> Result<IssuedCertificate, Error> {
    let pem = [chain.trim_end(), key_pem].join("\n").into_bytes();
    let ServerCertificate { not_before, not_after, .. } = ServerCertificate::from_pem([pem.as_slice()])?;
    let [not_before, not_after] = [not_before, not_after].map(Timestamp::from_seconds);
    Ok(IssuedCertificate { pem: SecretData(pem), directory: directory.to_owned(), not_before, not_after })
}

struct OrderProgress<'a> {
    controller: &'a CertificateController,
    request: &'a OrderRequest,
    transport: Transport,
    signing_request: SigningRequest,
    order: Option<Order>,
    is_challenge_ready: bool,
}

impl OrderProgress<'_> {
    /// Returns the chain of certificates.
    async fn run(&mut self) -> Result<String, Error> {
        let (mut interval, mut nonce_retries) = (POLL_INTERVAL.0, 0);
        loop {
            match self.step().await {
                Ok(Some(chain)) => return Ok(chain),
                Ok(None) => {
                    let pause = self.transport.retry_after().map_or(interval, |asked| asked.max(interval));
                    tokio::time::sleep(pause).await;
                    interval = POLL_INTERVAL.1.min(interval * 5 / 4);
                }
                Err(error) if error.problem("badNonce").is_some() && nonce_retries < NONCE_RETRIES_MAX => {
                    nonce_retries += 1
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Does what the status of the order asks for. It may be repeated after any error.
    async fn step(&mut self) -> Result<Option<String>, Error> {
        let order = match &mut self.order {
            Some(order) => {
                order.refresh().await?;
                order
            }
            None => {
                let account = self.controller.account(self.request, &self.transport).await?;
                let identifiers = [Identifier::Dns(self.request.host.clone())];
                self.order.insert(account.new_order(&NewOrder::new(&identifiers)).await?)
            }
        };
        match order.state().status {
            OrderStatus::Pending if !self.is_challenge_ready => {
                answer_challenge(self.controller, self.request, order).await?;
                self.is_challenge_ready = true;
            }
            OrderStatus::Pending | OrderStatus::Processing => {}
            OrderStatus::Ready => order.finalize_csr(&self.signing_request.der).await?,
            OrderStatus::Valid => return Ok(order.certificate().await?),
            OrderStatus::Invalid => return Err(reason_of_failure(order).await?),
        }
        Ok(None)
    }
}

/// Requests the validation, once all nodes answer the challenge: the server may connect to any of them.
async fn answer_challenge(
    controller: &CertificateController,
    request: &OrderRequest,
    order: &mut Order,
) -> Result<(), Error> {
    let mut authorizations = order.authorizations();
    let Some(mut authorization) = authorizations.next().await.transpose()? else { return Ok(()) };
    if authorization.status != AuthorizationStatus::Pending {
        return Ok(());
    }
    let mut types = request.challenges().into_iter().map(|challenge| match challenge {
        ChallengeType::Http01 => instant_acme::ChallengeType::Http01,
        ChallengeType::TlsAlpn01 => instant_acme::ChallengeType::TlsAlpn01,
    });
    let offered =
        types.find(|wanted| authorization.challenges.iter().any(|challenge| challenge.r#type == *wanted));
    let mut challenge =
        offered.and_then(|offered| authorization.challenge(offered)).ok_or(Error::NoChallenge)?;
    let response = challenge.key_authorization().as_str().to_owned();
    let store = |certificate: &mut model::Certificate| certificate.key_authorization = Some(response.clone());
    let log_index = controller.update_certificate(&request.host, store).await?;
    let mut applied_by_all = controller.applied_by_all.clone();
    let applied =
        tokio::time::timeout(APPLY_TIMEOUT, applied_by_all.wait_for(|applied| *applied >= log_index));
    if !mutant::is_active("challenge-not-awaited") && !applied.await.is_ok_and(|applied| applied.is_ok()) {
        return Err(Error::ChallengeNotApplied);
    }
    Ok(challenge.set_ready().await?)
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
