//! Tests of staging copies.

use std::fs;
use std::time::Duration;

use archive::mirror::{Pass, Writers};
use volume::{Error, StagingCopy};

use crate::support::{Host, create};

fn update(copy: &mut StagingCopy) -> Result<(), Error> {
    copy.update(Pass { writers: Writers::Suspended, settle_time: Duration::ZERO, progress: &|_| Ok(()) })
}

#[test]
fn full_disk_fails_a_staging_copy_and_leaves_no_files() {
    let host = Host::new();
    let volumes = host.open();
    let file = create(&volumes, "data", "a=1").mount_point.join("a");
    let [mut begun, new] = [(); 2].map(|()| StagingCopy::new(volumes.read("data", None).unwrap(), None));
    update(&mut begun).unwrap();
    fs::write(&file, vec![1_u8; 5 << 20]).unwrap();

    for mut copy in [begun, new] {
        let error = update(&mut copy).unwrap_err();

        assert!(matches!(error, Error::NoSpaceForCopy { .. }), "{error}");
    }
    assert_eq!(host.temporary_directories(), [""; 0]);
    assert_eq!(fs::metadata(file).unwrap().len(), 5 << 20);
}
