//! The driver `syslog`: RFC 3164 and RFC 5424.

use std::path::PathBuf;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use crate::address::{Address, TlsFiles};
use crate::driver::{DeliveryOptions, Protocol};
use crate::message::Message;
use crate::{Driver, InvalidOption, Options, Source};

const LOCAL_SOCKET: &str = "/dev/log";
const DEFAULT_PORT: u16 = 514;
/// The facilities 0 to 11. `local0` to `local7` are 16 to 23.
const FACILITIES: [&str; 12] =
    ["kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp"];
const DAEMON: u8 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Syslog {
    facility: u8,
    format: Format,
    /// Prefixes messages with their length, as RFC 5425 requires with TLS.
    counts_octets: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    /// That of `syslog(3)`, without a host name.
    Unix,
    Rfc3164,
    Rfc5424,
    Rfc5424Micro,
}

impl Syslog {
    pub(crate) fn parse(options: &mut Options) -> Result<Driver, InvalidOption> {
        let expected = "udp://HOST:PORT, tcp://HOST:PORT, tcp+tls://HOST:PORT or unix:///PATH";
        let schemes = ["udp", "tcp", "tcp+tls", "unix", "unixgram"];
        let address =
            options.parse("syslog-address", expected, |text| Address::parse(text, &schemes, DEFAULT_PORT))?;
        let mut address = address.unwrap_or(Address::Unix(LOCAL_SOCKET.into()));
        if let Address::Tls(_, files) = &mut address {
            *files = tls_files(options)?;
        }
        options.refuse("syslog-tls-", "an address with tcp+tls://")?;
        let facility = options.parse("syslog-facility", "a name such as local0, or 0 to 23", facility)?;
        let format = options.parse("syslog-format", "rfc3164, rfc5424 or rfc5424micro", |text| match text {
            "rfc3164" => Some(Format::Rfc3164),
            "rfc5424" => Some(Format::Rfc5424),
            "rfc5424micro" => Some(Format::Rfc5424Micro),
            _ => None,
        });
        let format = format?.unwrap_or(Format::Unix);
        let counts_octets =
            matches!((&address, format), (Address::Tls(..), Format::Rfc5424 | Format::Rfc5424Micro));
        let syslog = Syslog { facility: facility.unwrap_or(DAEMON), format, counts_octets };
        Ok(Driver { protocol: Protocol::Syslog(syslog), address, delivery: DeliveryOptions::default() })
    }

    /// Encodes a message. Its time is local, since the older formats have no time zone.
    pub(crate) fn encode(&self, message: &Message, source: &Source, zone: &TimeZone, pid: u32) -> Vec<u8> {
        let (Source { hostname, tag, .. }, text) = (source, &message.text);
        // A line feed ends a message.
        let tag = format::escape::field(tag);
        let priority = self.facility * 8 + message.severity();
        let time = self
            .format
            .time(&Timestamp::try_from(message.at).unwrap_or_default().to_zoned_datetime(zone.clone()));
        let line = match self.format {
            Format::Unix => format!("<{priority}>{time} {tag}[{pid}]: {text}\n"),
            Format::Rfc3164 => format!("<{priority}>{time} {hostname} {tag}[{pid}]: {text}\n"),
            Format::Rfc5424 | Format::Rfc5424Micro => {
                format!("<{priority}>1 {time} {hostname} {tag} {pid} {tag} - {text}\n")
            }
        };
        if self.counts_octets { format!("{} {line}", line.len()) } else { line }.into_bytes()
    }
}

impl Format {
    fn time(self, time: &ZonedDateTime) -> String {
        let fraction = match self {
            Format::Unix | Format::Rfc3164 => return time.strftime("%b %e %H:%M:%S").to_string(),
            Format::Rfc5424 => "",
            Format::Rfc5424Micro => ".%6f",
        };
        let offset = if time.offset().is_zero() { "Z" } else { "%:z" };
        time.strftime(&format!("%Y-%m-%dT%H:%M:%S{fraction}{offset}")).to_string()
    }
}

fn facility(text: &str) -> Option<u8> {
    let number = match text.strip_prefix("local") {
        Some(number) => number.parse::<u8>().ok()?.checked_add(16),
        None => (0..)
            .zip(FACILITIES)
            .find(|(_, name)| *name == text)
            .map(|(number, _)| number)
            .or(text.parse().ok()),
    };
    number.filter(|number| *number <= 23)
}

fn tls_files(options: &mut Options) -> Result<TlsFiles, InvalidOption> {
    let mut path = |key| {
        options.parse(key, "an absolute path", |text| text.starts_with('/').then(|| PathBuf::from(text)))
    };
    let (ca, certificate, key) =
        (path("syslog-tls-ca-cert")?, path("syslog-tls-cert")?, path("syslog-tls-key")?);
    if certificate.is_some() != key.is_some() {
        return Err(InvalidOption("the log opts syslog-tls-cert and syslog-tls-key need each other".into()));
    }
    Ok(TlsFiles {
        ca,
        client: certificate.zip(key),
        skips_verification: options.switch("syslog-tls-skip-verify")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::driver::tests::parse;
    use crate::message::tests::message;
    use crate::source::tests::source;

    #[test]
    fn line_feed_in_the_tag_starts_no_message() {
        let source = Source { tag: "a\n<0>b".into(), ..source() };
        for options in ["syslog-facility=", "syslog-format=rfc3164", "syslog-format=rfc5424"] {
            let Protocol::Syslog(syslog) = parse(&format!("syslog {options}")).unwrap().protocol else {
                panic!()
            };

            let encoded = syslog.encode(&message("hi"), &source, &TimeZone::UTC, 9);

            let encoded = String::from_utf8(encoded).unwrap();
            assert!(encoded.lines().count() == 1 && encoded.contains(" a\\n<0>b"), "{encoded}");
        }
    }

    #[test]
    fn messages_have_the_format_of_the_options() {
        for (options, offset_seconds, expected) in [
            ("syslog-facility=", 0, "<27>Nov  4 22:13:20 shop[9]: hi\n"),
            ("syslog-format=rfc3164 syslog-facility=local1", 3600, "<139>Nov  4 23:13:20 node shop[9]: hi\n"),
            (
                "syslog-format=rfc5424 syslog-facility=1",
                -3600,
                "<11>1 2023-11-04T21:13:20-01:00 node shop 9 shop - hi\n",
            ),
            (
                "syslog-format=rfc5424micro syslog-facility=ftp syslog-address=tcp+tls://a",
                0,
                "56 <91>1 2023-11-04T22:13:20.120000Z node shop 9 shop - hi\n",
            ),
        ] {
            let Protocol::Syslog(syslog) = parse(&format!("syslog {options}")).unwrap().protocol else {
                panic!()
            };

            let encoded = syslog.encode(
                &message("hi"),
                &source(),
                &TimeZone::fixed(jiff::tz::Offset::from_seconds(offset_seconds).unwrap()),
                9,
            );

            assert_eq!(String::from_utf8(encoded).unwrap(), expected);
        }
    }
}
