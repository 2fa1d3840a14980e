//! An HTTP server for a release, with the real `install.sh`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::{fs, thread};

use crate::support::{CommandOutput, drover, tests_dir};

const FILES: [&str; 4] = ["drover-linux-amd64", "drover-linux-arm64", "LICENSE", "THIRD-PARTY-NOTICES"];

/// Starts the server, which ends with the process, and returns its URL.
pub fn start() -> String {
    let installer = fs::read_to_string(tests_dir().join("../deploy/install.sh")).unwrap();
    // The binary under test is too large to copy for each job.
    let client = format!("#!/bin/sh\nexec '{}' \"$@\"\n", drover().display());
    let sum =
        CommandOutput::run(Command::new("sh").args(["-c", "printf %s \"$0\" | sha256sum"]).arg(&client))
            .success();
    let sums = FILES.map(|name| format!("{}  {name}\n", &sum[..64])).concat();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let body = match head.split(' ').nth(1) {
                Some("/install.sh") => &installer,
                Some("/SHA256SUMS") => &sums,
                _ => &client,
            };
            write!(stream, "HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        }
    });
    url
}
