//! The proxy alone, for `cargo xtask bench net`: `proxy THREADS PORT bytes|http|PEM|routes=COUNT BACKEND…`. Runs until its standard
//! input is closed. With a PEM file that has a certificate and its key, it serves the route `https://*`.
//! `routes=COUNT` serves as many services, each with a host of its own; one of these is 10.1.0.1.
//!
//! Each line of the input is the address of a further backend; the answer is the time that its addition took, in
//! microseconds.

use std::error::Error;
use std::time::Instant;

use ingress::{
    AppProtocol, Backend, Config, Ingress, Pem, PublishedPort, RoutedService, Routing, Table, TcpPort,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [threads, port, protocol, backends @ ..] = args.as_slice() else {
        return Err("usage: proxy THREADS PORT bytes|http|PEM|routes=COUNT BACKEND…".into());
    };
    let (protocol, urls, pem) = match (protocol.as_str(), protocol.strip_prefix("routes=")) {
        ("bytes", _) => (AppProtocol::Bytes, Vec::new(), None),
        ("http", _) => (AppProtocol::Http, Vec::new(), None),
        (_, Some(count)) => {
            let others = (1..count.parse::<usize>()?).map(|number| format!("http://site{number}.test"));
            (AppProtocol::RoutedHttp, others.chain(["http://10.1.0.1".to_owned()]).collect(), None)
        }
        (path, None) => (
            AppProtocol::RoutedHttps,
            vec!["https://*".to_owned()],
            Some(Pem(std::fs::read_to_string(path)?)),
        ),
    };
    let ingress = Ingress::start(Config { threads: threads.parse()?, ..Config::default() })?;
    let mut tcp = TcpPort { carries: protocol, backends: Vec::new() };
    for address in backends {
        tcp.backends.push(backend(address)?);
    }
    let port = port.parse()?;
    apply(&ingress, port, &tcp, &urls, pem.as_ref())?;
    for line in std::io::stdin().lines() {
        tcp.backends.push(backend(&line?)?);
        println!("{}", apply(&ingress, port, &tcp, &urls, pem.as_ref())?);
    }
    Ok(())
}

fn backend(address: &str) -> Result<Backend> {
    Ok(Backend::new(address.parse()?, address))
}

/// Applies the table. Returns the duration in microseconds.
fn apply(ingress: &Ingress, port: u16, tcp: &TcpPort, urls: &[String], pem: Option<&Pem>) -> Result<u128> {
    let began = Instant::now();
    let published = PublishedPort { tcp: Some(tcp.clone()), ..PublishedPort::default() };
    let mut routing = Routing::default();
    for url in urls {
        let labels = [("drover.route", url.as_str())]
            .into_iter()
            .chain(pem.map(|_| ("drover.route.certificate", "pem")));
        let labels = labels.map(|(label, value)| (label.to_owned(), value.to_owned())).collect();
        let routes =
            route::LabelFormat::Drover.parse(&labels, tcp.backends.first().map(|it| it.address.port()))?;
        let (backends, secrets) =
            (tcp.backends.clone(), pem.map(|pem| ("pem".to_owned(), pem.clone())).into_iter().collect());
        routing.services.insert(
            url.clone(),
            RoutedService { name: String::new(), routes, backends, port_moves: Vec::new(), secrets },
        );
    }
    let problem =
        ingress.apply(Table { ports: [(port, published)].into(), routing, ..Table::default() }).pop();
    problem.map_or(Ok(began.elapsed().as_micros()), |problem| Err(problem.into()))
}
