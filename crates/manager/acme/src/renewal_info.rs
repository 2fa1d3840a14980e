//! ACME renewal information (RFC 9773): the issuer says when to renew, for example before it revokes a certificate.
//!
//! The answers are in memory only, so that polls write nothing to the log. A new leader asks again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use instant_acme::CertificateIdentifier;
use model::{Certificate, CertificateId, IssuedCertificate, Timestamp};
use rustls_pki_types::Der;
use serde_json::Value;
use server_certificate::ServerCertificate;
use tokio::sync::watch;

use crate::error::{Error, backoff};
use crate::transport::Transport;
use crate::{CertificateController, SLEEP_MAX, debounce};

/// The time between two polls without `Retry-After`, and its limits.
const POLL_DEFAULT: Duration = Duration::from_secs(6 * 3600);
const POLL_LIMITS: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(24 * 3600));
/// The time until a server that was unavailable is asked again.
const POLL_AFTER_OUTAGE: Duration = Duration::from_secs(900);
/// The pause between the requests for two certificates.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

type Window = RangeInclusive<Timestamp>;

/// The latest answer for each host.
#[derive(Default)]
pub(crate) struct Suggestions(BTreeMap<CertificateId, Suggestion>);

struct Suggestion {
    /// Identifies the certificate among those of its host.
    received_at: Timestamp,
    window: Option<Window>,
    renew_at: Option<Timestamp>,
    poll_at: Timestamp,
    /// The number of certificates in a row, before this one, that were replaced soon after they arrived.
    early_count: u32,
}

impl Suggestions {
    /// Returns the time at which a certificate is renewed.
    pub fn renew_at(&self, id: CertificateId, issued: &IssuedCertificate) -> Timestamp {
        // With a clock that is ahead, a new certificate is due at once. That must not cause orders in a loop.
        let default = || issued.renew_at().max(issued.received_at.plus(issued.validity() / 3));
        self.get(id, issued).and_then(|it| it.renew_at).unwrap_or_else(default)
    }

    fn get(&self, id: CertificateId, issued: &IssuedCertificate) -> Option<&Suggestion> {
        self.0.get(&id).filter(|it| it.received_at == issued.received_at)
    }

    /// Records a poll, and returns `true` if the time has changed. After a failed poll, the last window stands.
    fn record(
        &mut self,
        id: CertificateId,
        issued: &IssuedCertificate,
        window: Option<Window>,
        poll_at: Timestamp,
    ) -> bool {
        let received_at = issued.received_at;
        let new =
            |early_count| Suggestion { received_at, window: None, renew_at: None, poll_at, early_count };
        let entry = self.0.entry(id).or_insert_with(|| new(0));
        if entry.received_at != received_at {
            let was_due = entry.renew_at.is_some_and(|time| time <= received_at);
            let is_early = was_due && received_at.duration_since(entry.received_at) < issued.validity() / 3;
            *entry = new(if is_early { entry.early_count.saturating_add(1) } else { 0 });
        }
        entry.poll_at = poll_at;
        let Some(window) = window.filter(|window| entry.window.as_ref() != Some(window)) else {
            return false;
        };
        let chosen = Timestamp(rand::random_range(window.start().0..=window.end().0));
        // A server must cause neither an expiry nor orders in a loop.
        let latest = issued.not_before.plus(issued.validity() / 5 * 4);
        let pause = backoff(entry.early_count).min(issued.validity() / 3);
        (entry.window, entry.renew_at) =
            (Some(window), Some(chosen.min(latest).max(received_at.plus(pause))));
        true
    }
}

impl CertificateController {
    /// Polls the issuers of all valid certificates, until the manager stops.
    pub(crate) async fn poll_renewal_info(&self, suggestions: &watch::Sender<Suggestions>) {
        let mut views = self.proposer.views();
        loop {
            views.mark_unchanged();
            for (directory, certificates) in self.due_polls(suggestions) {
                let mut rest = certificates.as_slice();
                let pause = self.poll_issuer(&directory, &mut rest, suggestions).await;
                rest.iter().for_each(|certificate| self.record(suggestions, certificate, None, pause));
            }
            let count = suggestions.borrow().0.len();
            tokio::time::sleep(debounce(count)).await;
            if let Ok(Err(_)) = tokio::time::timeout(SLEEP_MAX, views.changed()).await {
                return;
            }
        }
    }

    /// Forgets removed certificates, and returns those to ask for, by their issuer.
    fn due_polls(&self, suggestions: &watch::Sender<Suggestions>) -> BTreeMap<String, Vec<Arc<Certificate>>> {
        let (view, now) = (self.proposer.view(), self.proposer.now());
        suggestions.send_if_modified(|known| {
            known.0.retain(|id, _| view.certificate(*id).is_some());
            false
        });
        let is_enabled = view.acme_settings().is_some_and(|settings| settings.directory.is_some());
        let (known, mut due) = (suggestions.borrow(), BTreeMap::<_, Vec<_>>::new());
        for certificate in view.certificates().filter(|_| is_enabled) {
            if let Some(issued) = certificate.issued.as_ref().filter(|issued| issued.not_after > now)
                && known.get(certificate.id, issued).is_none_or(|it| it.poll_at <= now)
            {
                due.entry(issued.directory.clone()).or_default().push(certificate.clone());
            }
        }
        due
    }

    /// Takes certificates from the list while the server answers. Returns the time for which the others wait.
    async fn poll_issuer(
        &self,
        directory: &str,
        rest: &mut &[Arc<Certificate>],
        suggestions: &watch::Sender<Suggestions>,
    ) -> Duration {
        let Ok(transport) = self.transport() else { return POLL_AFTER_OUTAGE };
        let after_outage = |error: Error| {
            tracing::warn!(directory, %error, "cannot get renewal information");
            transport.retry_after().unwrap_or(POLL_AFTER_OUTAGE)
        };
        let urls = match transport.get(directory).await {
            Ok(urls) => urls,
            Err(error) => return after_outage(error),
        };
        let Some(url) = urls["renewalInfo"].as_str() else { return POLL_LIMITS.1 };
        while let Some(certificate) = rest.split_off_first() {
            match fetch_window(&transport, url, certificate).await {
                Err(error) if transport.is_transient(&error) => {
                    // Its turn comes after the others, in case that it is the cause.
                    let pause = after_outage(error);
                    self.record(suggestions, certificate, None, pause.saturating_add(POLL_AFTER_OUTAGE));
                    return pause;
                }
                result => {
                    let pause = transport.retry_after().unwrap_or(POLL_DEFAULT);
                    self.record(suggestions, certificate, result.ok().flatten(), pause);
                }
            }
            tokio::time::sleep(REQUEST_INTERVAL).await;
        }
        POLL_DEFAULT
    }

    fn record(
        &self,
        suggestions: &watch::Sender<Suggestions>,
        certificate: &Certificate,
        window: Option<Window>,
        pause: Duration,
    ) {
        let Some(issued) = &certificate.issued else { return };
        let poll_at = self.proposer.now().plus(pause.clamp(POLL_LIMITS.0, POLL_LIMITS.1));
        suggestions.send_if_modified(|known| known.record(certificate.id, issued, window, poll_at));
    }
}

/// The library would need an account for this, and fails without `Retry-After`.
async fn fetch_window(
    transport: &Transport,
    url: &str,
    certificate: &Certificate,
) -> Result<Option<Window>, Error> {
    let Some(identifier) = certificate.issued.as_ref().and_then(identifier) else { return Ok(None) };
    Ok(parse_window(&transport.get(&format!("{}/{identifier}", url.trim_end_matches('/'))).await?))
}

fn parse_window(response: &Value) -> Option<Window> {
    let time = |field| {
        let time: jiff::Timestamp = response["suggestedWindow"][field].as_str()?.parse().ok()?;
        Some(Timestamp::from_seconds(time.as_second()))
    };
    Some(time("start")?..=time("end")?).filter(|window| !window.is_empty())
}

/// Returns the name under which its issuer knows a certificate.
pub(crate) fn identifier(issued: &IssuedCertificate) -> Option<CertificateIdentifier<'static>> {
    let parsed = ServerCertificate::from_pem([issued.pem.0.as_slice()]).ok()?;
    let (authority, serial) = parsed.authority_key_id_and_serial()?;
    Some(CertificateIdentifier::new(Der::from(authority), Der::from(serial)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400;

    /// Returns the seconds until the renewal of a certificate of 90 days.
    fn poll(suggestions: &mut Suggestions, received: i64, window: Option<(i64, i64)>) -> i64 {
        let (id, time) = (CertificateId::of_host("a"), Timestamp::from_seconds);
        let (not_before, not_after) = (time(received), time(received + 90 * DAY));
        let issued =
            IssuedCertificate { not_before, not_after, received_at: not_before, ..Default::default() };
        suggestions.record(id, &issued, window.map(|(start, end)| time(start)..=time(end)), time(0));
        suggestions.renew_at(id, &issued).duration_since(not_before).as_secs().cast_signed()
    }

    #[test]
    fn time_is_chosen_once_per_window_and_before_the_expiry() {
        let (known, window) = (&mut Suggestions::default(), Some((50 * DAY, 52 * DAY)));

        let [default, chosen, again, after_error, late] =
            [None, window, window, None, Some((95 * DAY, 96 * DAY))].map(|window| poll(known, 0, window));

        assert!((50 * DAY..=52 * DAY).contains(&chosen));
        assert_eq!([default, again, after_error, late], [60 * DAY, chosen, chosen, 72 * DAY]);
    }

    #[test]
    fn server_that_always_asks_for_a_renewal_causes_no_loop() {
        let known = &mut Suggestions::default();

        let pauses = [10, 20, 100, 500, 60 * DAY].map(|received| poll(known, received, Some((0, 1))));

        assert_eq!(pauses, [5, 60, 300, 900, 5]);
    }

    #[test]
    fn invalid_window_is_ignored() {
        for (end, is_valid) in
            [("2030-01-03T00:00:00.5+01:00", true), ("2030-01-01T00:00:00Z", false), ("", false)]
        {
            let response =
                serde_json::json!({"suggestedWindow": {"start": "2030-01-02T00:00:00Z", "end": end}});

            assert_eq!(parse_window(&response).is_some(), is_valid, "{end}");
        }
    }
}
