//! A client that inserts numbered rows, and records those that the database acknowledges.

use std::net::Ipv4Addr;
use std::ops::RangeFrom;
use std::thread;
use std::time::Duration;

use super::Observations;
use super::connection::{Connection, Error};

const INSERT_INTERVAL: Duration = Duration::from_millis(40);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// A connection lasts for about a second, during which it keeps a stopping instance busy.
const ROWS_PER_CONNECTION: usize = 25;
/// The size of the range of numbers that each writer has.
const NUMBERS_PER_WRITER: u64 = 1_000_000_000;
/// The SQLSTATE `undefined_table`.
const UNDEFINED_TABLE: &str = "42P01";

/// Inserts rows through the published port of a host, until the test ends.
pub fn insert_rows(host: Ipv4Addr, writer: u64, observations: &Observations) {
    let mut numbers = writer * NUMBERS_PER_WRITER..;
    while !observations.has_ended() {
        match use_connection(host, &mut numbers, observations) {
            Ok(()) => {}
            Err(Error::Server(fields)) if fields.contains(UNDEFINED_TABLE) => {
                return observations
                    .report_violation(format!("the database runs without its data: {fields}"));
            }
            Err(Error::Server(_) | Error::Io(_)) => thread::sleep(RECONNECT_INTERVAL),
        }
    }
}

fn use_connection(
    host: Ipv4Addr,
    numbers: &mut RangeFrom<u64>,
    observations: &Observations,
) -> Result<(), Error> {
    let mut connection = Connection::open(host)?;
    for number in numbers.take(ROWS_PER_CONNECTION) {
        connection.query(&format!("INSERT INTO orders VALUES ({number})"))?;
        observations.acknowledged.lock().unwrap().insert(number);
        thread::sleep(INSERT_INTERVAL);
    }
    Ok(())
}
