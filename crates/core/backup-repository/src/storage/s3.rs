//! A target in an S3 bucket.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_client::{Proxies, ProxyUrl, Tls};
use reqwest::{Method, RequestBuilder, StatusCode, Url, header};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use rusty_s3::actions::{ListObjectsV2, ListObjectsV2Response};
use rusty_s3::{Credentials, S3Action, UrlStyle};
use timing::Backoff;
use tokio::time::timeout;

use super::{ByteRange, Driver};
use crate::error::optional;
use crate::{Bucket, Error, ErrorKind, Secret};

const SIGNATURE_LIFETIME: Duration = Duration::from_secs(15 * 60);
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const MIN_UPLOAD_BYTES_PER_SECOND: usize = 32 * 1024;
const MAX_PREALLOCATED_BYTES: u64 = 32 << 20;
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(330), max: Duration::from_secs(30) };
/// The retries while the server has not answered yet. They are few, so that a wrong address is reported soon.
const INITIAL_RETRIES: u32 = 1;
/// Their pauses add up to about half a minute.
const RETRIES: u32 = 7;
/// The retries of an upload for which the server seems to have no room.
const FULL_RETRIES: u32 = 4;
/// The XML namespace that `rusty_s3` requires of a listing.
const AWS_NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
const GOOGLE_NAMESPACE: &str = "http://doc.s3.amazonaws.com/2006-03-01";

pub struct S3 {
    runtime: tokio::runtime::Runtime,
    http: reqwest::Client,
    bucket: rusty_s3::Bucket,
    credentials: Credentials,
    prefix: String,
    has_answered: AtomicBool,
}

pub fn address(bucket: &Bucket) -> Result<rusty_s3::Bucket, Error> {
    let region = bucket.region.as_deref().unwrap_or("us-east-1");
    // The certificates of AWS do not cover names with dots.
    let style = if bucket.endpoint.is_some() || bucket.name.contains('.') {
        UrlStyle::Path
    } else {
        UrlStyle::VirtualHost
    };
    let endpoint = bucket.endpoint.clone().unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
    let endpoint =
        Url::parse(&endpoint).map_err(|error| Error::other(format!("invalid S3 endpoint: {error}")))?;
    rusty_s3::Bucket::new(endpoint, style, bucket.name.clone(), region.to_owned())
        .map_err(|error| Error::other(format!("invalid S3 endpoint or bucket: {error}")))
}

impl S3 {
    pub fn new(bucket: &Bucket, proxy: Option<&Secret>) -> Result<Self, Error> {
        let proxy = proxy.map(|url| url.0.parse::<ProxyUrl>()).transpose().map_err(Error::other)?;
        let proxies = Proxies { http: proxy.clone(), https: proxy, ..Proxies::default() };
        let pem = text_file::decode_lossy(bucket.ca_pem.as_deref().unwrap_or_default().as_bytes());
        let trusted: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        let trusted = trusted.map_err(|error| Error::other(format!("invalid CA certificate: {error}")))?;
        let http = http_client::builder(&proxies, Tls { trusted, ..Tls::default() });
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        Ok(Self {
            runtime: runtime.map_err(Error::other)?,
            http: http.redirect(reqwest::redirect::Policy::none()).build().map_err(Error::other)?,
            bucket: address(bucket)?,
            credentials: Credentials::new(bucket.access_key_id.clone(), bucket.secret_access_key.0.clone()),
            prefix: bucket.prefix.trim_matches('/').to_owned(),
            has_answered: AtomicBool::new(false),
        })
    }

    fn key(&self, path: &str) -> String {
        if self.prefix.is_empty() { path.to_owned() } else { format!("{}/{path}", self.prefix) }
    }

    /// Sends an idempotent request, which is signed again for each attempt.
    fn send(&self, key: &str, request: &dyn Fn() -> RequestBuilder) -> Result<Bytes, Error> {
        let object = format!("{}{key}", self.bucket.base_url());
        let retries = if self.has_answered.load(Ordering::Relaxed) { RETRIES } else { INITIAL_RETRIES };
        for retry in 0..retries {
            match self.runtime.block_on(self.attempt(&object, request())) {
                Err(error) if error.kind == ErrorKind::Unreachable => {}
                result => return result,
            }
            back_off(retry);
        }
        self.runtime.block_on(self.attempt(&object, request()))
    }

    async fn attempt(&self, object: &str, request: RequestBuilder) -> Result<Bytes, Error> {
        let failed = |error: reqwest::Error| Error::unreachable(format!("{object}: {}", root_cause(error)));
        let timed_out = |_: tokio::time::error::Elapsed| Error::unreachable(format!("{object}: timed out"));
        let request = request.build().map_err(failed)?;
        let is_upload = *request.method() == Method::PUT;
        let size = request.body().and_then(reqwest::Body::as_bytes).map_or(0, <[u8]>::len);
        let limit = IDLE_TIMEOUT + Duration::from_secs((size / MIN_UPLOAD_BYTES_PER_SECOND) as u64);
        let mut response =
            timeout(limit, self.http.execute(request)).await.map_err(timed_out)?.map_err(failed)?;
        // A growing buffer would be copied, and leave its old memory to the process.
        let mut body =
            Vec::with_capacity(response.content_length().unwrap_or(0).min(MAX_PREALLOCATED_BYTES) as usize);
        while let Some(chunk) =
            timeout(IDLE_TIMEOUT, response.chunk()).await.map_err(timed_out)?.map_err(failed)?
        {
            body.extend_from_slice(&chunk);
        }
        // This is all that rclone says about a full disk.
        if is_upload && response.status() == StatusCode::INTERNAL_SERVER_ERROR {
            let message = format!("the backup target is full, or its storage fails: {object}: status 500");
            return Err(Error::new(ErrorKind::Full, message));
        }
        if !response.status().is_success() {
            return Err(response_error(object, response.status(), &String::from_utf8_lossy(&body)));
        }
        self.has_answered.store(true, Ordering::Relaxed);
        Ok(body.into())
    }

    fn list(&self, prefix: &str, delimiter: Option<&str>) -> Result<Vec<ListObjectsV2Response>, Error> {
        let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
        action.with_prefix(prefix);
        if let Some(delimiter) = delimiter {
            action.with_delimiter(delimiter);
        }
        let mut pages = Vec::new();
        let mut next = action.clone();
        loop {
            let body = match self.send(prefix, &|| self.http.get(next.sign(SIGNATURE_LIFETIME))) {
                // The server has taken the name of the bucket for that of an object.
                Err(error) if error.kind == ErrorKind::NotFound => {
                    return Err(Error::other(format!("{error}; the endpoint must not include the bucket")));
                }
                response => response?,
            };
            let mut page = parse_listing(prefix, &String::from_utf8_lossy(&body))?;
            let token = page.next_continuation_token.take();
            pages.push(page);
            let Some(token) = token else { return Ok(pages) };
            next = action.clone();
            next.with_continuation_token(token);
        }
    }
}

impl Driver for S3 {
    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>, Error> {
        let prefix = self.key(folder) + "/";
        let objects = self.list(&prefix, None)?.into_iter().flat_map(|page| page.contents);
        objects.map(|object| Ok((relative(&object.key, &prefix)?, object.size.unwrap_or(0)))).collect()
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>, Error> {
        let prefix = self.key(folder) + "/";
        let folders = self.list(&prefix, Some("/"))?.into_iter().flat_map(|page| page.common_prefixes);
        folders.map(|folder| relative(&folder.prefix, &prefix)).collect()
    }

    fn read(&self, path: &str, range: Option<ByteRange>) -> Result<Bytes, Error> {
        let key = self.key(path);
        let action = self.bucket.get_object(Some(&self.credentials), &key);
        self.send(&key, &|| {
            let request = self.http.get(action.sign(SIGNATURE_LIFETIME));
            let Some(ByteRange { offset, length }) = range else { return request };
            request.header(header::RANGE, format!("bytes={offset}-{}", offset + length.saturating_sub(1)))
        })
    }

    fn write(&self, path: &str, content: Bytes) -> Result<(), Error> {
        let key = self.key(path);
        let action = self.bucket.put_object(Some(&self.credentials), &key);
        let request = || {
            let request = self.http.put(action.sign(SIGNATURE_LIFETIME));
            request.header(header::CONTENT_LENGTH, content.len()).body(content.clone())
        };
        for retry in 0..FULL_RETRIES {
            match self.send(&key, &request) {
                Err(error) if error.kind == ErrorKind::Full => back_off(retry),
                result => return result.map(drop),
            }
            // A server that fails reads too is unreachable.
            optional(self.read(path, None))?;
        }
        self.send(&key, &request).map(drop)
    }

    fn remove(&self, path: &str) -> Result<(), Error> {
        let key = self.key(path);
        let action = self.bucket.delete_object(Some(&self.credentials), &key);
        self.send(&key, &|| self.http.delete(action.sign(SIGNATURE_LIFETIME))).map(drop)
    }
}

fn back_off(retry: u32) {
    std::thread::sleep(BACKOFF.with_jitter(retry + 1, rand::random()));
}

fn parse_listing(prefix: &str, body: &str) -> Result<ListObjectsV2Response, Error> {
    ListObjectsV2::parse_response(&body.replacen(GOOGLE_NAMESPACE, AWS_NAMESPACE, 1))
        .map_err(|error| Error::other(format!("invalid S3 listing of {prefix}: {error}")))
}

fn relative(key: &str, prefix: &str) -> Result<String, Error> {
    let path = key
        .strip_prefix(prefix)
        .ok_or_else(|| Error::other(format!("the S3 listing of {prefix} has {key:?}")))?;
    Ok(path.trim_end_matches('/').to_owned())
}

/// Omits the URL, which has a signature.
fn root_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

/// Returns the start of an element of an error document.
fn element(body: &str, name: &str) -> String {
    let text = body.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
    text.chars()
        .take_while(|character| *character != '<')
        .filter(|character| !character.is_control())
        .take(200)
        .collect()
}

fn response_error(object: &str, status: StatusCode, body: &str) -> Error {
    let code = element(body, "Code");
    let detail = format!("{object}: status {} {code} {}", status.as_u16(), element(body, "Message"));
    let detail = detail.trim_end();
    match (status.as_u16(), code.as_str()) {
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => Error::full(detail),
        // Garage has no code for its quotas.
        (403, _) if detail.contains("quota is reached") => Error::full(detail),
        (408 | 429 | 500.., _) | (_, "NoSuchBucket" | "RequestTimeout") => Error::unreachable(detail),
        (401 | 403, _) | (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch") => Error::denied(detail),
        (404, _) => Error::new(ErrorKind::NotFound, detail),
        (416, _) => Error::damaged(detail),
        _ => Error::other(format!(
            "the backup target refuses the request; check its endpoint and region: {detail}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listing_of_google_cloud_storage_is_read() {
        let body = "<ListBucketResult xmlns='http://doc.s3.amazonaws.com/2006-03-01'>\
            <Contents><Key>a/b</Key><Generation>7</Generation><Size>3</Size></Contents></ListBucketResult>";

        let listing = parse_listing("a/", body).unwrap();

        assert_eq!((listing.contents[0].key.as_str(), listing.contents[0].size), ("a/b", Some(3)));
    }

    #[test]
    fn quota_of_garage_means_full() {
        let body = "<Error><Code>AccessDenied</Code><Message>Bucket size quota is reached</Message></Error>";

        assert_eq!(response_error("a", StatusCode::FORBIDDEN, body).kind, ErrorKind::Full);
    }

    #[test]
    fn responses_are_classified_by_status_and_code() {
        for (status, code, expected) in [
            (403, "AccessDenied", ErrorKind::Denied),
            (403, "QuotaExceeded", ErrorKind::Full),
            (507, "XMinioStorageFull", ErrorKind::Full),
            (404, "NoSuchKey", ErrorKind::NotFound),
            (404, "NoSuchBucket", ErrorKind::Unreachable),
            (503, "SlowDown", ErrorKind::Unreachable),
            (301, "PermanentRedirect", ErrorKind::Other),
        ] {
            let body = format!("<Error><Code>{code}</Code></Error>");

            assert_eq!(
                response_error("a", StatusCode::from_u16(status).unwrap(), &body).kind,
                expected,
                "{code}"
            );
        }
    }
}
