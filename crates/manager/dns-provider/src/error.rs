//! Errors of providers. Every role can read them, so they contain no credentials and no URLs.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("ask the name server {server} over TCP")]
    NameServer { server: String, source: std::io::Error },
    #[error("encode a DNS message")]
    Message(#[from] hickory_proto::ProtoError),
    #[error("{server} knows no zone for {name}")]
    NoZone { server: String, name: String },
    #[error(
        "{server} has refused the update ({code}): check the key, its permission for this type of record, and the clocks"
    )]
    UpdateRefused { server: String, code: String },
    #[error(
        "{server} gives no authoritative answer for {name} ({code}): name the primary server of its zone"
    )]
    NotAuthoritative { server: String, name: String, code: String },
    #[error("send a request")]
    Request(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the hook has answered {0}")]
    Hook(http::StatusCode),
    #[error(
        "the hook does not list address records: it has answered {0} to GET /addresses, without such a list"
    )]
    HookWithoutAddresses(http::StatusCode),
    #[error("Cloudflare has answered {status}: {messages}; the token needs Zone:Read and DNS:Edit")]
    Cloudflare { status: http::StatusCode, messages: String },
    #[error("the name server {0} does not have it")]
    NotPropagated(String),
    #[error("it is a CNAME for {target}")]
    Alias { target: String },
    #[error("/etc/resolv.conf names no resolver: set name_servers")]
    NoResolver,
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        Self::Request(error.without_url().into())
    }
}
