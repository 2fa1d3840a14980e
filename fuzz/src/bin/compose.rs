//! Compose files. The tests of the crate `compose` check the same properties for the corpus.

#![no_main]

#[path = "../compose.rs"]
mod check;

libfuzzer_sys::fuzz_target!(|text: &[u8]| check::check(text));
