//! `port-forward`

use std::net::IpAddr;

use anyhow::{Context as _, Result};
use clap::Args;
use client::{Context, EngineClient, Error, Route, percent_encode};
use engine_json::Service;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Arguments of `port-forward`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The address of this computer at which to listen
    #[arg(long, default_value = "127.0.0.1")]
    address: IpAddr,
    /// A service, one of its tasks such as `web.2`, or a container
    target: String,
    /// TCP ports of the container, or pairs with the port of this computer before it
    #[arg(required = true, value_name = "[LOCAL_PORT:]PORT", value_parser = parse_ports)]
    ports: Vec<(u16, u16)>,
}

/// Parses the port of this computer, of which 0 stands for any free one, and that of the container.
fn parse_ports(text: &str) -> Result<(u16, u16), String> {
    let (local, remote) = text.split_once(':').unwrap_or((text, text));
    let parse = |port: &str| port.parse::<u16>().map_err(|_invalid| format!("{port:?} is not a port"));
    match (if local.is_empty() { 0 } else { parse(local)? }, parse(remote)?) {
        (_, 0) => Err("0 is not a port of a container".to_owned()),
        ports => Ok(ports),
    }
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { address, target, ports } = arguments;
    find_container(&context.engine, &target).await?;
    let mut serving = JoinSet::new();
    for (local, remote) in ports {
        let listener = TcpListener::bind((address, local)).await;
        let listener = listener.with_context(|| format!("listen on {address}:{local}"))?;
        let line = format!("Forwarding from {} to port {remote} of {target}\n", listener.local_addr()?);
        context.console.write(&line)?;
        serving.spawn(serve(listener, context.engine.clone(), target.clone(), remote));
    }
    while serving.join_next().await.is_some() {}
    Ok(())
}

async fn serve(listener: TcpListener, engine: EngineClient, target: String, port: u16) {
    let mut connections = JoinSet::new();
    loop {
        let stream = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => stream,
                Err(error) => {
                    eprintln!("accept a connection: {error}");
                    continue;
                }
            },
            Some(_ended) = connections.join_next() => continue,
        };
        let (engine, target) = (engine.clone(), target.clone());
        connections.spawn(async move {
            if let Err(error) = forward(stream, &engine, &target, port).await {
                eprintln!("{}", format::escape::lines(&format!("{error:#}")));
            }
        });
    }
}

/// Forwards a connection. The container is looked up again, as a service may have replaced it.
async fn forward(mut stream: TcpStream, engine: &EngineClient, target: &str, port: u16) -> Result<()> {
    let container = find_container(engine, target).await?;
    let route = Route::new(format!("/containers/{}/forward", percent_encode(&container)));
    let mut remote = Box::pin(engine.connect(route.with("port", port.to_string())).await?);
    // Either side may reset the connection, which ends it too.
    let _copied = tokio::io::copy_bidirectional(&mut stream, &mut remote).await;
    Ok(())
}

/// Returns a running task of a service, as `SERVICE.SLOT` or by its id, or the target itself if there is no such service.
async fn find_container(engine: &EngineClient, target: &str) -> Result<String> {
    let service =
        match engine.get::<Service>(Route::new(format!("/services/{}", percent_encode(target)))).await {
            Ok(service) => service,
            // A worker has no services either.
            Err(Error::ErrorResponse { .. }) => return Ok(target.to_owned()),
            Err(error) => return Err(error.into()),
        };
    container_cli::service::running_task(engine, &service).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_pairs_or_the_same_on_both_sides() {
        assert_eq!(parse_ports("5432"), Ok((5432, 5432)));
        assert_eq!(parse_ports("15432:5432"), Ok((15432, 5432)));
        assert_eq!(parse_ports(":80"), Ok((0, 80)));
        for invalid in ["", "a", "80:", "80:0", "70000", "1:2:3"] {
            assert!(parse_ports(invalid).is_err(), "{invalid}");
        }
    }
}
