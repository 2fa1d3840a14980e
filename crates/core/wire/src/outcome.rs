//! The encoding of the result of applying a log entry: the index at which it took effect, or the reason for which it
//! was refused.

use prost::Message;
use store::Conflict;

use crate::field::{convert_message, required};
use crate::{Error, pb};

/// Encodes an outcome.
pub fn encode(outcome: &Result<u64, Conflict>) -> Vec<u8> {
    use pb::outcome::Kind;
    let kind = match outcome {
        Ok(index) => Kind::Applied(*index),
        Err(conflict) => Kind::Conflict(conflict.into()),
    };
    pb::Outcome { kind: Some(kind) }.encode_to_vec()
}

/// Encodes the outcome of an invalid entry.
pub fn encode_rejection(reason: &impl std::fmt::Display) -> Vec<u8> {
    pb::Outcome { kind: Some(pb::outcome::Kind::Rejected(reason.to_string())) }.encode_to_vec()
}

/// Decodes an outcome. That of an invalid entry is [`Error::Rejected`].
pub fn decode(bytes: &[u8]) -> Result<Result<u64, Conflict>, Error> {
    use pb::outcome::Kind;
    let outcome = pb::Outcome::decode(bytes).map_err(|source| Error::Decode { what: "outcome", source })?;
    let pb::Outcome { kind } = outcome;
    match required(kind, "kind")? {
        Kind::Applied(index) => Ok(Ok(index)),
        Kind::Conflict(conflict) => convert_message(conflict, "conflict").map(Err),
        Kind::Rejected(reason) => Err(Error::Rejected(reason)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::samples;

    #[test]
    fn empty_outcome_is_refused() {
        assert_eq!(
            decode(&[]).unwrap_err().to_string(),
            "kind: is missing, or is of a kind that this version does not know"
        );
    }

    proptest! {
        #[test]
        fn every_outcome_round_trips(outcome in samples::outcome()) {
            prop_assert_eq!(decode(&encode(&outcome)).unwrap(), outcome);
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = decode(&bytes);
        }
    }
}
