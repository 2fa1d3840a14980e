//! An ACME server whose hosts are validated already, and which fails on request. It checks no signatures.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use acme::{Connector, HttpClient, HttpError};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use dns_provider::{Config, Provider};
use http::{Request, Response};
use rcgen::{CertificateParams, CertificateSigningRequestParams, Issuer, KeyIdMethod, KeyPair};
use serde_json::{Value, json};

/// The identifier of the first certificate: the key 1, 2, 3 and the serial number 0x80, which needs a leading zero.
pub const FIRST_ID: &str = "AQID.AIA";

#[derive(Clone, Default)]
pub struct Server(Arc<Mutex<State>>);

#[derive(Default)]
pub struct State {
    /// The URL and the payload of each request.
    requests: Vec<(String, Value)>,
    /// The next answer for a resource.
    faults: Vec<(&'static str, Response<Bytes>)>,
    /// The certificate of each order, once it is finalized.
    orders: Vec<Option<String>>,
    pub is_first_due: bool,
}

impl Server {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Answers the next request for a resource as an overloaded proxy does.
    pub fn shed(&self, resource: &'static str, retry_after: u64) {
        let response =
            Response::builder().status(503).header("retry-after", retry_after).body("<html>".into());
        self.state().faults.push((resource, response.unwrap()));
    }

    pub fn refuse(&self, resource: &'static str, kind: &str) {
        let problem = json!({"type": format!("urn:ietf:params:acme:error:{kind}"), "detail": kind});
        let response = Response::builder().status(400).body(problem.to_string().into());
        self.state().faults.push((resource, response.unwrap()));
    }

    /// Returns the payloads of the requests whose URL contains a text.
    pub fn requests(&self, text: &str) -> Vec<Value> {
        self.state().requests.iter().filter(|(url, _)| url.contains(text)).map(|it| it.1.clone()).collect()
    }
}

#[async_trait::async_trait]
impl Connector for Server {
    fn client(&self, _ca_pem: &str) -> Result<Arc<dyn HttpClient>, HttpError> {
        Ok(Arc::new(self.clone()))
    }

    fn dns_provider(&self, _config: Config, _ca_pem: &str) -> Result<Provider, dns_provider::Error> {
        Err(dns_provider::Error::NoResolver)
    }

    async fn resolve(&self, _host: &str) -> BTreeSet<IpAddr> {
        BTreeSet::new()
    }
}

#[async_trait::async_trait]
impl HttpClient for Server {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        assert!(request.headers()["user-agent"].as_bytes().starts_with(b"drover/"));
        let signed: Value = serde_json::from_slice(request.body()).unwrap_or_default();
        let payload: Value = serde_json::from_slice(&decode(&signed["payload"])).unwrap_or_default();
        let (mut state, path) = (self.state(), &request.uri().path()[1..]);
        state.requests.push((request.uri().to_string(), payload.clone()));
        if let Some(index) = state.faults.iter().position(|(resource, _)| path.starts_with(resource)) {
            return Ok(state.faults.remove(index).1);
        }
        let base = format!("https://{}", request.uri().host().unwrap());
        let location =
            if path == "new-order" { format!("poll/{}", state.orders.len()) } else { "contact".into() };
        let response =
            Response::builder().header("replay-nonce", "a").header("location", format!("{base}/{location}"));
        Ok(response.body(state.respond(&base, path, &payload).into())?)
    }
}

impl State {
    fn respond(&mut self, base: &str, path: &str, payload: &Value) -> String {
        let url = |path: &str| format!("{base}/{path}");
        let (resource, id) = path.split_once('/').unwrap_or((path, ""));
        let number = id.parse().unwrap_or(self.orders.len());
        match resource {
            "directory" => {
                let urls = json!({
                    "newNonce": url("nonce"), "newAccount": url("new-account"), "newOrder": url("new-order"),
                    "revokeCert": url("revoke"), "renewalInfo": url("info"), "meta": {"profiles": {"short": ""}},
                });
                return urls.to_string();
            }
            "info" => {
                let year = if self.is_first_due && id == FIRST_ID { 2000 } else { 2200 };
                let [start, end] = [1, 2].map(|day| format!("{year}-01-0{day}T00:00:00Z"));
                return json!({"suggestedWindow": {"start": start, "end": end}}).to_string();
            }
            "new-order" => self.orders.push(None),
            "finalize" => assert!(self.orders[number].replace(issue(&payload["csr"], number)).is_none()),
            "poll" => {}
            "download" => return self.orders[number].clone().unwrap(),
            _ => return json!({"status": "valid"}).to_string(),
        }
        let order = json!({
            "status": if self.orders[number].is_some() { "valid" } else { "ready" },
            "authorizations": [], "replaces": payload["replaces"],
            "finalize": url(&format!("finalize/{number}")), "certificate": url(&format!("download/{number}")),
        });
        order.to_string()
    }
}

fn issue(signing_request: &Value, number: usize) -> String {
    let mut request = CertificateSigningRequestParams::from_der(&decode(signing_request).into()).unwrap();
    let (params, now) = (&mut request.params, SystemTime::now());
    (params.not_before, params.not_after) = (now.into(), (now + Duration::from_secs(86_400)).into());
    params.serial_number = Some((0x80 + number as u64).into());
    params.use_authority_key_identifier_extension = true;
    let mut issuer = CertificateParams::default();
    issuer.key_identifier_method = KeyIdMethod::PreSpecified(vec![1, 2, 3]);
    request.signed_by(&Issuer::new(issuer, KeyPair::generate().unwrap())).unwrap().pem()
}

fn decode(text: &Value) -> Vec<u8> {
    BASE64_URL_SAFE_NO_PAD.decode(text.as_str().unwrap_or_default()).unwrap()
}
