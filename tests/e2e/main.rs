//! End-to-end tests. Each test starts its own lab of hosts with the `drover` binary, uses it with the commands of a
//! user, injects failures, and checks the result.

#![allow(clippy::unwrap_used)]

mod api;
mod application;
mod clients;
mod containers;
mod deploy;
mod images;
mod monitoring;
mod networks;
mod operate;
mod previous_release;
mod repair;
mod services;
mod smoke;
mod start;
mod storage;
mod support;
mod swarm;
mod traffic;
