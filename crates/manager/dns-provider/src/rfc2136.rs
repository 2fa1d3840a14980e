//! Dynamic updates (RFC 2136), signed with TSIG (RFC 8945).
//!
//! The signature of the response is not verified: a forged success only lets the validation fail.

use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use hickory_proto::op::{Message, ResponseCode, update_message};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::{TSIG, TsigAlgorithm, make_tsig_record, message_tbs};
use hickory_proto::rr::{self, RData};
use ring::hmac;

use crate::config::{ConfigError, Lines, dns_name};
use crate::name_server::{NameServer, absolute};
use crate::{Action, Error, Record, TTL_SECONDS};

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
        let zone = absolute(self.server.zone_of(name).await?)?;
        let text = RData::TXT(TXT::new(vec![value.to_owned()]));
        let records = rr::Record::from_rdata(absolute(name)?, TTL_SECONDS, text).into();
        let mut update = match action {
            Action::Add => update_message::append(records, zone, false, false),
            Action::Remove => update_message::delete_by_rdata(records, zone, false),
        };
        self.sign(&mut update)?;
        match self.server.send(&update).await?.metadata.response_code {
            ResponseCode::NoError => Ok(()),
            code => Err(Error::UpdateRefused { server: self.server.to_string(), code: code.to_string() }),
        }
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
