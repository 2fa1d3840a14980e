//! Conversion of the details of errors.

use model::ErrorDetail;

use crate::pb::{self, ErrorDetailKind as Kind};

pub(super) fn encode(detail: &ErrorDetail) -> pb::ErrorDetail {
    let of = |kind: Kind| pb::ErrorDetail { kind: kind.into(), ..pb::ErrorDetail::default() };
    match detail.clone() {
        ErrorDetail::ImageNotFound => of(Kind::ImageNotFound),
        ErrorDetail::ImageUnauthorized => of(Kind::ImageUnauthorized),
        ErrorDetail::RegistryUnreachable => of(Kind::RegistryUnreachable),
        ErrorDetail::RegistryRateLimited => of(Kind::RegistryRateLimited),
        ErrorDetail::ImageOnLostNode => of(Kind::ImageOnLostNode),
        ErrorDetail::ProgramNotFound => of(Kind::ProgramNotFound),
        ErrorDetail::NotExecutable => of(Kind::NotExecutable),
        ErrorDetail::MissingInterpreter { interpreter, has_crlf } => {
            pb::ErrorDetail { name: interpreter, has_crlf, ..of(Kind::MissingInterpreter) }
        }
        ErrorDetail::OtherArchitecture { program, node } => {
            pb::ErrorDetail { name: program, node_architecture: node, ..of(Kind::OtherArchitecture) }
        }
        ErrorDetail::MissingBindSource { path, is_target_file } => {
            pb::ErrorDetail { name: path, is_target_file, ..of(Kind::MissingBindSource) }
        }
        ErrorDetail::LogCollectorUnreachable => of(Kind::LogCollectorUnreachable),
        ErrorDetail::MissingDirectoryData { path } => {
            pb::ErrorDetail { name: path, ..of(Kind::MissingDirectoryData) }
        }
        ErrorDetail::SubnetExhausted { network } => {
            pb::ErrorDetail { name: network, ..of(Kind::SubnetExhausted) }
        }
    }
}

/// Returns `None` for a kind of a later version.
pub(super) fn decode(detail: pb::ErrorDetail) -> Option<ErrorDetail> {
    let pb::ErrorDetail { kind, name, node_architecture, has_crlf, is_target_file } = detail;
    Some(match Kind::try_from(kind).ok()? {
        Kind::Unspecified => return None,
        Kind::ImageNotFound => ErrorDetail::ImageNotFound,
        Kind::ImageUnauthorized => ErrorDetail::ImageUnauthorized,
        Kind::RegistryUnreachable => ErrorDetail::RegistryUnreachable,
        Kind::RegistryRateLimited => ErrorDetail::RegistryRateLimited,
        Kind::ImageOnLostNode => ErrorDetail::ImageOnLostNode,
        Kind::ProgramNotFound => ErrorDetail::ProgramNotFound,
        Kind::NotExecutable => ErrorDetail::NotExecutable,
        Kind::MissingInterpreter => ErrorDetail::MissingInterpreter { interpreter: name, has_crlf },
        Kind::OtherArchitecture => ErrorDetail::OtherArchitecture { program: name, node: node_architecture },
        Kind::MissingBindSource => ErrorDetail::MissingBindSource { path: name, is_target_file },
        Kind::LogCollectorUnreachable => ErrorDetail::LogCollectorUnreachable,
        Kind::MissingDirectoryData => ErrorDetail::MissingDirectoryData { path: name },
        Kind::SubnetExhausted => ErrorDetail::SubnetExhausted { network: name },
    })
}

#[cfg(test)]
mod tests {
    use model::{StatusText, TaskState, TaskStatus, Timestamp};

    use super::*;

    #[test]
    fn each_known_detail_round_trips_in_a_status() {
        for kind in 0..20 {
            let (name, node_architecture) = ("a".to_owned(), "b".to_owned());
            let detail = decode(pb::ErrorDetail {
                kind,
                name,
                node_architecture,
                has_crlf: true,
                is_target_file: true,
            });
            assert_eq!(detail.is_some(), (1..=13).contains(&kind));
            let err = StatusText::with_detail("failed", detail);
            let status = TaskStatus { err, ..TaskStatus::new(TaskState::Failed, Timestamp(1), "") };

            assert_eq!(TaskStatus::try_from(pb::TaskStatus::from(&status)).unwrap(), status);
        }
    }
}
