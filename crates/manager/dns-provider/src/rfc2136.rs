//! Dynamic updates (RFC 2136), signed with TSIG (RFC 8945).
//!
//! The signature of the response is not verified: a forged success only lets the validation fail, or a record stay.

use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use hickory_proto::op::{Message, OpCode, Query, ResponseCode, UpdateMessage, update_message};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::{TSIG, TsigAlgorithm, make_tsig_record, message_tbs};
use hickory_proto::rr::{self, DNSClass, RData, RecordType};
use ring::hmac;

use crate::config::{ConfigError, Lines, dns_name};
use crate::name_server::{NameServer, absolute};
use crate::{Action, Address, Addresses, Error, Record, TTL_SECONDS};

/// The permitted difference of the clocks, as RFC 8945 recommends.
const FUDGE_SECONDS: u16 = 300;

pub(crate) struct Rfc2136 {
    pub server: NameServer,
    key_name: String,
    algorithm: TsigAlgorithm,
    key: hmac::Key,
}

impl Rfc2136 {
    pub fn read(lines: &mut Lines<'_>) -> Result<Self, ConfigError> {
        let server = lines.required("server", "HOST[:PORT] of the primary name server", NameServer::parse)?;
        let key_name = lines.required("key_name", "the name of the TSIG key", dns_name)?;
        let secret =
            lines.required("key_secret", "the key in Base64", |text| BASE64_STANDARD.decode(text).ok())?;
        let algorithm =
            lines.optional("key_algorithm", "hmac-sha256, hmac-sha384 or hmac-sha512", algorithm)?;
        let (algorithm, digest) = algorithm.unwrap_or((TsigAlgorithm::HmacSha256, hmac::HMAC_SHA256));
        Ok(Self { server, key_name, algorithm, key: hmac::Key::new(digest, &secret) })
    }

    pub async fn apply(&self, action: Action, Record { name, value }: Record<'_>) -> Result<(), Error> {
        self.update(action, name, RData::TXT(TXT::new(vec![value.to_owned()])), TTL_SECONDS).await
    }

    pub async fn apply_address(&self, action: Action, name: &str, address: Address) -> Result<(), Error> {
        self.update(action, name, address.ip.into(), address.ttl_seconds).await
    }

    pub async fn addresses(&self, name: &str) -> Result<Addresses, Error> {
        let (exists, mut addresses) = (self.exists(name).await?, Addresses::new());
        for kind in [RecordType::CNAME, RecordType::A, RecordType::AAAA] {
            let Message { metadata, answers, .. } = self.server.query(name, kind).await?;
            // A failure, or a referral to the servers of a delegated zone, has no answers either.
            if !metadata.authoritative {
                let (server, code) = (self.server.to_string(), metadata.response_code.to_string());
                return Err(Error::NotAuthoritative { server, name: name.to_owned(), code });
            }
            if !exists {
                break;
            }
            for record in answers {
                if let RData::CNAME(target) = &record.data {
                    return Err(Error::Alias {
                        target: target.0.to_ascii().trim_end_matches('.').to_owned(),
                    });
                }
                addresses.extend(record.data.ip_addr().map(|address| (address, record.ttl)));
            }
        }
        Ok(addresses)
    }

    /// Returns `true` if a name has records of its own. A query cannot tell, since a wildcard may answer it. The prerequisite
    /// "name is in use" of an empty update can (RFC 2136, section 2.4.4), and also tests the key.
    async fn exists(&self, name: &str) -> Result<bool, Error> {
        let mut message = Message::query();
        message.metadata.op_code = OpCode::Update;
        message.add_zone(Query::query(absolute(self.server.zone_of(name).await?)?, RecordType::SOA));
        let mut prerequisite = rr::Record::update0(absolute(name)?, 0, RecordType::ANY);
        prerequisite.dns_class = DNSClass::ANY;
        message.add_pre_requisite(prerequisite);
        match self.send_signed(message).await? {
            ResponseCode::NoError => Ok(true),
            ResponseCode::NXDomain => Ok(false),
            code => Err(self.refusal(code)),
        }
    }

    async fn update(&self, action: Action, name: &str, data: RData, ttl_seconds: u32) -> Result<(), Error> {
        let zone = absolute(self.server.zone_of(name).await?)?;
        let record = rr::Record::from_rdata(absolute(name)?, ttl_seconds, data);
        // Knot ignores the TTL of a record that exists. An update is atomic, so that no query misses the record.
        let mut update = update_message::delete_by_rdata(record.clone().into(), zone, false);
        if action == Action::Add {
            update.add_update(record);
        }
        match self.send_signed(update).await? {
            ResponseCode::NoError => Ok(()),
            code => Err(self.refusal(code)),
        }
    }

    async fn send_signed(&self, mut message: Message) -> Result<ResponseCode, Error> {
        self.sign(&mut message)?;
        Ok(self.server.send(&message).await?.metadata.response_code)
    }

    fn refusal(&self, code: ResponseCode) -> Error {
        Error::UpdateRefused { server: self.server.to_string(), code: code.to_string() }
    }

    /// The signer of the library would need all of its DNSSEC code.
    fn sign(&self, message: &mut Message) -> Result<(), Error> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let (key_name, id) = (absolute(&self.key_name)?, message.metadata.id);
        let tsig = TSIG::new(self.algorithm.clone(), now, FUDGE_SECONDS, Vec::new(), id, None, Vec::new());
        let mac = hmac::sign(&self.key, &message_tbs(message, &tsig, &key_name)?);
        message.signature = Some(make_tsig_record(key_name, tsig.set_mac(mac.as_ref().to_vec())).into());
        Ok(())
    }
}

fn algorithm(name: &str) -> Option<(TsigAlgorithm, hmac::Algorithm)> {
    match dns_name(name)?.as_str() {
        "hmac-sha256" => Some((TsigAlgorithm::HmacSha256, hmac::HMAC_SHA256)),
        "hmac-sha384" => Some((TsigAlgorithm::HmacSha384, hmac::HMAC_SHA384)),
        "hmac-sha512" => Some((TsigAlgorithm::HmacSha512, hmac::HMAC_SHA512)),
        _ => None,
    }
}
