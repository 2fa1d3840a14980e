//! An ACME server (RFC 8555) that validates a challenge against the assignments of nodes.
//!
//! It checks neither signatures nor nonces: end-to-end tests use a real server for that.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use acme::{HttpClient, HttpError};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{Request, Response};
use model::NodeId;
use rcgen::{CertificateParams, CertificateSigningRequestParams, Issuer, KeyPair};
use serde_json::{Value, json};
use wire::assignment::{AssignedCertificate, AssignmentItem, AssignmentItems};

use crate::fake_runtime::delay;
use crate::history;

pub const DIRECTORY: &str = "https://acme.test";
/// Shorter than a long power outage, after which certificates are therefore renewed.
const VALIDITY: Duration = Duration::from_secs(90 * 24 * 3600);

thread_local! {
    static ORDERS: RefCell<Vec<Order>> = RefCell::default();
    static ASSIGNED: RefCell<BTreeMap<NodeId, Vec<Arc<AssignedCertificate>>>> = RefCell::default();
}

/// Records the certificates and challenges with which a node answers.
pub fn observe_assignments(node: NodeId, items: &AssignmentItems) {
    let certificates = items.values().filter_map(|item| match item {
        AssignmentItem::Certificate(certificate) => Some(certificate.clone()),
        _ => None,
    });
    ASSIGNED.with_borrow_mut(|assigned| assigned.insert(node, certificates.collect()));
}

pub fn assigned_certificate(node: NodeId, name: &str) -> Option<Arc<AssignedCertificate>> {
    ASSIGNED.with_borrow(|assigned| assigned.get(&node)?.iter().find(|it| it.host == name).cloned())
}

/// The access of a manager to this server.
pub struct Connector;

#[tonic::async_trait]
impl acme::Connector for Connector {
    fn client(&self, _ca_pem: &str) -> Result<Arc<dyn HttpClient>, HttpError> {
        Ok(Arc::new(Self))
    }

    fn dns_provider(
        &self,
        _: dns_provider::Config,
        _: &str,
    ) -> Result<dns_provider::Provider, dns_provider::Error> {
        Err(dns_provider::Error::Request("the simulation has no DNS providers".into()))
    }

    async fn resolve(&self, _host: &str) -> BTreeSet<IpAddr> {
        BTreeSet::new()
    }
}

#[tonic::async_trait]
impl HttpClient for Connector {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let signed: Value = serde_json::from_slice(request.body()).unwrap_or_default();
        let payload = serde_json::from_slice(&decode(&signed["payload"])).unwrap_or_default();
        let (location, body) =
            ORDERS.with_borrow_mut(|orders| respond(orders, request.uri().path(), &payload));
        delay(10).await;
        Ok(Response::builder()
            .header("replay-nonce", "nonce")
            .header("location", location)
            .body(body.into())?)
    }
}

/// Returns the URL of the resource, and the body of the response.
fn respond(orders: &mut Vec<Order>, path: &str, payload: &Value) -> (String, String) {
    let url = |name: &str| format!("{DIRECTORY}/{name}");
    let (number, resource) = match path {
        "/" => {
            let urls =
                json!({ "newNonce": url("nonce"), "newAccount": url("account"), "newOrder": url("order") });
            return (url(""), urls.to_string());
        }
        "/nonce" | "/account" => return (url("account"), "{}".into()),
        "/order" => {
            (add_order(orders, payload["identifiers"][0]["value"].as_str().expect("a name")), "order")
        }
        _ => {
            let (number, resource) = path[1..].split_once('/').expect("the URL is of an order");
            (number.parse().expect("orders have numbers"), resource)
        }
    };
    let order = &mut orders[number];
    (order.url("order"), order.respond(resource, payload))
}

fn add_order(orders: &mut Vec<Order>, name: &str) -> usize {
    let is_repeated = orders.iter().any(|order| order.name == name);
    assert!(!is_repeated || !history::with(|history| history.is_fault_free), "{name} is ordered twice");
    let number = orders.len();
    orders.push(Order { number, name: name.to_owned(), status: "pending", chain: String::new() });
    number
}

/// An order with its only authorization and challenge.
struct Order {
    number: usize,
    name: String,
    status: &'static str,
    chain: String,
}

impl Order {
    fn respond(&mut self, resource: &str, payload: &Value) -> String {
        match resource {
            "order" => self.to_json().to_string(),
            "authorization" => {
                let (identifier, challenge) =
                    (json!({ "type": "dns", "value": self.name }), self.challenge());
                json!({ "identifier": identifier, "status": challenge["status"], "challenges": [challenge] })
                    .to_string()
            }
            "challenge" => {
                self.validate();
                self.challenge().to_string()
            }
            // A new leader resumes the order, which the former one may still finalize, with the same key.
            "finalize" if self.status == "valid" && !history::with(|history| history.is_fault_free) => {
                self.to_json().to_string()
            }
            "finalize" => {
                assert_eq!(self.status, "ready", "the order of {} is finalized", self.name);
                self.chain = issue(decode(&payload["csr"])).expect("the signing request is valid");
                self.status = "valid";
                self.to_json().to_string()
            }
            "certificate" => self.chain.clone(),
            other => panic!("an order has no {other}"),
        }
    }

    /// Requires the answer from every node, since a real server may connect to any of them.
    fn validate(&mut self) {
        let (view, is_fault_free) = history::with(|history| (history.latest_view(), history.is_fault_free));
        let is_valid = view.node_ids().all(|node| {
            let answer = assigned_certificate(node, &self.name).and_then(|it| it.key_authorization.clone());
            answer.is_some_and(|answer| answer.starts_with(&format!("{}.", self.token())))
        });
        assert!(is_valid || !is_fault_free, "{} is validated before all nodes have its challenge", self.name);
        self.status = if is_valid { "ready" } else { "invalid" };
    }

    fn to_json(&self) -> Value {
        json!({
            "status": self.status,
            "authorizations": [self.url("authorization")],
            "finalize": self.url("finalize"),
            "certificate": self.url("certificate"),
        })
    }

    fn challenge(&self) -> Value {
        json!({
            "type": "http-01",
            "url": self.url("challenge"),
            "token": self.token(),
            "status": if self.status == "ready" { "valid" } else { self.status },
            "error": (self.status == "invalid").then(|| json!({ "detail": "a node has not answered" })),
        })
    }

    fn token(&self) -> String {
        format!("token-{}", self.number)
    }

    fn url(&self, resource: &str) -> String {
        format!("{DIRECTORY}/{}/{resource}", self.number)
    }
}

fn issue(signing_request: Vec<u8>) -> Result<String, rcgen::Error> {
    let mut request = CertificateSigningRequestParams::from_der(&signing_request.into())?;
    let now = SystemTime::now();
    (request.params.not_before, request.params.not_after) = (now.into(), (now + VALIDITY).into());
    Ok(request.signed_by(&Issuer::new(CertificateParams::default(), KeyPair::generate()?))?.pem())
}

fn decode(text: &Value) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(text.as_str().unwrap_or_default()).expect("the client sends base64")
}
