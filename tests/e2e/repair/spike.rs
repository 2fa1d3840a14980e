//! Gunicorn under twice the load that it can serve.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Lab, eventually, image_archive};

/// One synchronous worker serves two requests per second.
const SERVICE: &str = "service create --quiet --name web --no-resolve-image --route http://web.test \
                       --label drover.route.port=8000 --env REQUEST_SECONDS=0.48 gunicorn shop:wait";
const CALM_PAUSE: Duration = Duration::from_secs(1);
const SPIKE_PAUSE: Duration = Duration::from_millis(250);
const CLIENT_TIMEOUT: Duration = Duration::from_secs(40);

#[test]
fn overload_is_named_and_its_command_ends_it() {
    let lab = Lab::start("spike", 1, 0);
    lab.load_on_all_hosts(&image_archive("gunicorn"));
    lab.drover("m1", SERVICE).success();
    let (pauses, receiver) = mpsc::channel();
    let address = SocketAddr::from((lab.address("m1"), 80));
    thread::spawn(move || send_requests(address, &receiver));
    eventually("the history has some calm intervals", || {
        let page = lab.drover("m1", "service why web").into_result()?;
        let count = page.split_once("200: ").and_then(|(_, rest)| rest.lines().next()?.parse::<u32>().ok());
        if count >= Some(30) { Ok(()) } else { Err(page) }
    });
    lab.drover("m1", "why web").success();
    lab.sh("m1", "drover route ls 2>&1").prints(&["REQUESTS/S", "200: "]);

    pauses.send(SPIKE_PAUSE).unwrap();

    let (problem, time) = eventually("the overload is a problem", || {
        let output = lab.drover("m1", "why --format json http://web.test/cart").stdout;
        let list: Value = serde_json::from_str(&output).map_err(|error| error.to_string())?;
        let overload =
            list["Problems"].as_array().into_iter().flatten().find(|it| it["Kind"] == "overloaded");
        overload.cloned().ok_or(output)
    });
    println!("named after {time:.0?}: {problem:#}");
    let command = problem["Remedy"]["Command"].as_str().unwrap();
    assert!(command.starts_with("drover service scale web="), "{problem}");
    assert!(problem["Evidence"].to_string().contains("connections wait until web accepts them"), "{problem}");

    lab.sh("m1", command).success();

    eventually("the overload has ended", || lab.drover("m1", "why web").into_result());
}

/// Begins a request after each pause, whether or not the earlier ones have ended, until the sender is dropped.
fn send_requests(address: SocketAddr, pauses: &Receiver<Duration>) {
    let mut pause = CALM_PAUSE;
    loop {
        match pauses.try_recv() {
            Ok(next) => pause = next,
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return,
        }
        thread::spawn(move || -> std::io::Result<usize> {
            let mut stream = TcpStream::connect(address)?;
            stream.set_read_timeout(Some(CLIENT_TIMEOUT))?;
            stream.write_all(b"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n")?;
            stream.read_to_end(&mut Vec::new())
        });
        thread::sleep(pause);
    }
}
