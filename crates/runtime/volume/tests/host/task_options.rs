//! Tests of tasks whose mount options differ from those of the volume.

use std::fs;

use volume::{CreateOptions, Error};

use crate::support::{Host, create, files, reported};

/// Returns the options that bind a directory with the file `name`, whose content is the name of the directory.
fn bind(host: &Host, directory: &str, o: &str) -> CreateOptions {
    let device = host.path(directory);
    fs::create_dir_all(&device).unwrap();
    fs::write(device.join("name"), directory).unwrap();
    let options = [("type", "none"), ("device", device.to_str().unwrap()), ("o", o)];
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    CreateOptions { options, ..CreateOptions::named("share") }
}

#[test]
fn changed_options_apply_to_an_unused_volume_and_can_be_rolled_back() {
    let host = Host::new();
    create(&host.open(), "share", "");

    for directory in ["old", "new", "old"] {
        let (volumes, request) = (host.open(), bind(&host, directory, "bind"));
        volumes.acquire_for_task(request.clone(), None, "task").unwrap();

        assert_eq!(files(&volumes, "share").unwrap(), format!("name={directory}"));
        assert_eq!(reported(&volumes), "share:Mounted");
        volumes.release("share", "task").unwrap();
        assert_eq!(host.open().get("share").unwrap().options, request.options);
    }
}

#[test]
fn changed_options_of_a_used_volume_are_refused_without_showing_passwords() {
    let host = Host::new();
    let volumes = host.open();
    volumes.acquire_for_task(bind(&host, "old", "bind,password=hun,,ter"), None, "first").unwrap();

    let error = volumes.acquire_for_task(bind(&host, "new", "bind,user=ann%hunter,vers=3"), None, "second");

    let [old, new] = ["old", "new"].map(|name| host.path(name).display().to_string());
    let expected = format!(
        "volume share has the options \"device={old} o=bind,password=*** type=none\", and the service asks for the \
         options \"device={new} o=bind,user=***,vers=3 type=none\", which"
    );
    let message = error.unwrap_err().to_string();
    assert!(message.starts_with(&expected), "{message}");
    assert_eq!(files(&volumes, "share").unwrap(), "name=old");
}

#[test]
fn options_never_hide_local_files() {
    let host = Host::new();
    let volumes = host.open();
    create(&volumes, "share", "own=1");

    let error = volumes.acquire_for_task(bind(&host, "new", "bind"), None, "task").unwrap_err();

    assert!(matches!(error, Error::OptionsHideFiles { .. }), "{error}");
    assert_eq!(files(&host.open(), "share").unwrap(), "own=1");
}

#[test]
fn options_stay_for_a_task_without_any_and_for_a_second_creation() {
    let host = Host::new();
    let volumes = host.open();
    volumes.create(bind(&host, "old", "bind")).unwrap();

    volumes.create(bind(&host, "new", "bind")).unwrap();
    volumes.acquire_for_task(CreateOptions::named("share"), None, "task").unwrap();

    assert_eq!(files(&volumes, "share").unwrap(), "name=old");
}
