//! The warning about the limit of open files.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ingress::{AppProtocol, Config, Ingress, Table};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::support::{publish, table};

/// Counts the warnings of a thread.
#[derive(Clone, Default)]
struct Warnings(Arc<AtomicUsize>);

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn connection_limit_is_reported_once_a_port_is_published() {
    let warnings = Warnings::default();
    let count = || warnings.0.load(Ordering::Relaxed);
    tracing::subscriber::with_default(warnings.clone(), || {
        let config = Config { threads: 1, connections_max: usize::MAX, ..Config::default() };
        let ingress = Ingress::start(config).unwrap();

        ingress.apply(Table::default());
        assert_eq!(count(), 0);

        publish(&ingress, |port| table(port, AppProtocol::Bytes, &[]));
        assert_eq!(count(), 1);
    });
}
