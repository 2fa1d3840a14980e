use super::*;
use crate::TlsIdentity;

fn parse(words: &str) -> Inputs {
    let bundle = Bundle { addresses: vec!["ci:1".into()], tls: TlsIdentity::default() }.encode();
    let mut inputs = Inputs::default();
    for word in words.split_whitespace() {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        let value = value.replace("BUNDLE", &bundle);
        match name {
            "--host" => inputs.host_flag = Some(value),
            "--context" => inputs.context_flag = Some(value),
            "--tlsverify" => inputs.tls_verify_flag = true,
            "--tlscacert" => inputs.ca_flag = Some(value.into()),
            "drover" => inputs.selection = Some(value),
            "docker" => inputs.docker_selection = Some(value),
            "daemon" => inputs.has_local_daemon = true,
            _ => drop(inputs.variables.insert(name.to_owned(), value)),
        }
    }
    inputs
}

fn find(name: &str) -> Result<StoredContext, context_store::Error> {
    if name == "removed" {
        return Err(context_store::Error::NotFound(name.to_owned()));
    }
    Ok(StoredContext {
        name: name.to_owned(),
        addresses: vec![format!("ssh://{name}")],
        ..StoredContext::default()
    })
}

#[test]
fn no_command_silently_reaches_another_cluster() {
    for (words, expected) in [
        ("", "local"),
        ("docker=default daemon", "local"),
        ("docker=prod", "local, notice"),
        ("DOCKER_CONTEXT=prod", "local, notice"),
        ("drover=default docker=prod", "local, notice"),
        ("drover=prod docker=prod", "ssh://prod"),
        ("drover=prod docker=desktop-linux", "ssh://prod"),
        ("drover=prod docker=test", "ssh://prod, notice"),
        ("drover=prod daemon", "ssh://prod, notice"),
        ("drover=prod DROVER_CONTEXT=", "error"),
        ("drover=prod --host=", "ssh://prod, notice"),
        ("drover=prod DROVER_HOST=", "ssh://prod, notice"),
        ("drover=prod DOCKER_HOST=", "ssh://prod, notice"),
        ("--host= DROVER_HOST= DROVER_CONTEXT=", "local"),
        ("drover=removed", "error"),
        ("drover=prod --context=default", "local"),
        ("drover=prod --context=test DROVER_HOST=tcp://a DROVER_CREDENTIALS=BUNDLE", "ssh://test"),
        ("drover=prod docker=test DOCKER_HOST=tcp://a", "tcp://a:2375"),
        ("DROVER_CONTEXT=prod DOCKER_HOST=tcp://a", "ssh://prod"),
        ("DROVER_CONTEXT=prod DROVER_HOST=tcp://b DOCKER_HOST=tcp://a", "tcp://b:2375"),
        ("--host=tcp://a:1 DROVER_HOST=tcp://b:1", "tcp://a:1"),
        ("--host= DROVER_HOST= DOCKER_HOST=tcp://c:1", "tcp://c:1"),
        ("--host=tcp://a DOCKER_TLS_VERIFY=1", "tcp://a:2376"),
        ("--host=tcp://a --tlsverify", "tcp://a:2376"),
        ("--host=tcp://a --tlscacert=ca", "tcp://a:2376"),
        ("--host=unix:///a --tlsverify", "unix:///a"),
        ("DROVER_CREDENTIALS=BUNDLE DROVER_HOST=tcp://a drover=prod", "tcp://ci:1"),
        ("DROVER_CREDENTIALS=BUNDLE --host=tcp://a", "tcp://a:2376"),
        ("DROVER_CREDENTIALS=", "error"),
    ] {
        let outcome = match choose(&parse(words), find) {
            Ok(Endpoint { host, notice }) => format!("{host}{}", notice.map_or("", |_| ", notice")),
            Err(_) => "error".to_owned(),
        };

        assert_eq!(outcome.replace(DaemonHost::DEFAULT, "local"), expected, "{words}");
    }
}
