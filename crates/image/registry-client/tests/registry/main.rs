//! Tests of the client against a server that simulates errors.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

mod anonymous_fallback;
mod credentials;
mod fake;
mod files;
mod limits;
mod proxies;
mod retries;
mod transfer;
