use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use super::*;
use crate::{File, OpenMode, RealFileSystem, unblock};

fn path(text: &str) -> &Path {
    Path::new(text)
}

/// Returns a file system with the durable file `/a`, and that file.
fn with_file(seed: u64, content: &[u8]) -> (SimulatedFileSystem, Box<dyn File>) {
    let disk = SimulatedFileSystem::new(seed);
    let file = disk.handle().open(path("/a"), OpenMode::Truncate).unwrap();
    file.write_all_at(content, 0).unwrap();
    disk.write_back();
    (disk, file)
}

fn read(disk: &SimulatedFileSystem, name: &str) -> Option<Vec<u8>> {
    disk.handle().read(path(name)).ok()
}

/// Performs a random operation below `root`, and returns what it has read.
fn operate(file_system: &dyn FileSystem, root: &Path, seed: u64) -> io::Result<Vec<u8>> {
    let mut random = SmallRng::seed_from_u64(seed);
    let mut file = || root.join(["a", "b", "d/a", "d/b"][random.random_range(0..4)]);
    let (first, second) = (file(), file());
    let offset = random.random_range(0..2000);
    let bytes = vec![random.random_range(0..3); random.random_range(0..1500)];
    match random.random_range(0..24) {
        0..4 => file_system.open(&first, OpenMode::Create { mode: 0o600 })?.write_all_at(&bytes, offset)?,
        4..6 => file_system.open(&first, OpenMode::Append)?.write_all(&bytes)?,
        6 => file_system.open(&first, OpenMode::Truncate)?.write_all(&bytes)?,
        7..9 => file_system.open(&first, OpenMode::Existing)?.set_len(offset)?,
        9 if file_system.metadata(&first)?.inode
            != file_system.metadata(&second).map_or(0, |to| to.inode) =>
        {
            file_system.rename(&first, &second)?;
        }
        10 => file_system.link_or_copy(&first, &second)?,
        11 => file_system.remove_file(&first)?,
        12 | 13 => file_system.create_dir_all(&root.join("d"), 0o700)?,
        14 => file_system.remove_dir_all(&root.join("d"))?,
        _ => return file_system.read(&first),
    }
    Ok(Vec::new())
}

#[test]
fn without_faults_it_behaves_like_the_kernel() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SimulatedFileSystem::new(0);

    for seed in 0..3000 {
        let real = operate(&RealFileSystem, dir.path(), seed).map_err(|error| error.kind());
        let simulated = operate(&*disk.handle(), path("/"), seed).map_err(|error| error.kind());
        if seed % 50 == 0 {
            disk.power_loss_with(Unsynced::Kept);
        }

        assert_eq!(simulated, real, "operation {seed}");
    }
}

#[test]
fn power_loss_keeps_any_subset_of_the_unsynced_sectors() {
    let outcome = |seed| {
        let (disk, file) = with_file(seed, &[1; 1536]);
        file.write_all_at(&[2; 1024], 0).unwrap();
        file.write_all_at(&[3; 512], 1024).unwrap();
        disk.power_loss();
        let content = read(&disk, "/a").unwrap();
        assert!(content.chunks(512).all(|sector| *sector == [sector[0]; 512]));
        [content[0], content[512], content[1024]]
    };

    let outcomes: Vec<_> = (0..200).map(outcome).collect();

    assert_eq!(outcomes.iter().collect::<BTreeSet<_>>().len(), 8);
    assert_eq!(outcomes, (0..200).map(outcome).collect::<Vec<_>>());
}

#[test]
fn rename_may_be_lost_or_durable_before_the_content() {
    let outcomes = |is_synced: bool| -> BTreeSet<Vec<u8>> {
        let outcome = |seed| {
            let (disk, _) = with_file(seed, b"old");
            let mut file = disk.handle().open(path("/b"), OpenMode::Truncate).unwrap();
            file.write_all(b"new").unwrap();
            disk.handle().rename(path("/b"), path("/a")).unwrap();
            if is_synced {
                file.sync_all().unwrap();
                disk.handle().sync_dir(path("/")).unwrap();
            }
            disk.power_loss();
            read(&disk, "/a").unwrap()
        };
        (0..100).map(outcome).collect()
    };

    assert_eq!(outcomes(false), [&b""[..], b"\0\0\0", b"new", b"old"].map(Vec::from).into());
    assert_eq!(outcomes(true), [b"new".to_vec()].into());
}

#[test]
fn pages_of_a_failed_sync_stay_in_the_cache_but_may_never_reach_the_disk() {
    let is_lost = |seed: &u64| {
        let (disk, file) = with_file(*seed, b"old");
        file.write_all_at(b"new", 0).unwrap();
        disk.fail_at(Trigger::on(Operation::Sync), Failure::IO_ERROR);
        file.sync_data().unwrap_err();
        file.sync_data().unwrap();
        disk.crash_process();
        assert_eq!(read(&disk, "/a").unwrap(), b"new");
        disk.power_loss_with(Unsynced::Kept);
        read(&disk, "/a").unwrap() == b"old"
    };

    assert!((1..40).contains(&(0..40).filter(is_lost).count()));
}

#[test]
fn crashed_process_changes_nothing_and_its_locks_are_released() {
    let (disk, file) = with_file(0, b"0");
    let process = disk.handle();
    let try_lock = || disk.handle().open(path("/a"), OpenMode::Existing).unwrap().try_lock();
    file.try_lock().unwrap();
    assert_eq!(try_lock().unwrap_err().kind(), ErrorKind::WouldBlock);
    disk.crash_after(1);

    file.write_all_at(b"1", 0).unwrap();
    assert!(process.exists(path("/a")).unwrap() && !disk.has_crashed());
    file.write_all_at(b"2", 0).unwrap_err();
    assert!(process.exists(path("/a")).is_err() && disk.has_crashed());
    disk.crash_process();
    process.remove_file(path("/a")).unwrap_err();

    assert_eq!(read(&disk, "/a").unwrap(), b"1");
    try_lock().unwrap();
}

#[test]
fn fault_waits_for_its_path() {
    let (disk, file) = with_file(0, b"0");
    disk.crash_at(Trigger::on_path("journal"));

    file.sync_all().unwrap();
    disk.handle().rename(path("/a"), path("/agent.journal")).unwrap_err();

    assert!(disk.has_crashed());
    assert_eq!((disk.files().len(), disk.sync_count()), (1, 1));
}

#[test]
fn full_disk_allows_overwriting_but_no_growth() {
    let (disk, file) = with_file(0, &[0; 4]);
    disk.set_full(true);

    file.write_all_at(b"ab", 0).unwrap();
    let error = file.write_all_at(b"cdef", 2).unwrap_err();

    assert_eq!(error.kind(), ErrorKind::StorageFull);
    assert_eq!(read(&disk, "/a").unwrap(), b"abcd");
}

#[test]
fn preallocated_zeros_take_no_memory() {
    let (disk, file) = with_file(0, &vec![0; 4 << 20]);

    file.write_all_at(b"head", 0).unwrap();

    assert_eq!(disk.files()[path("/a")], b"head");
    assert_eq!(file.metadata().unwrap().size_bytes, 4 << 20);
}

#[tokio::test]
async fn only_a_blocking_file_system_is_called_on_another_thread() {
    let thread = || std::thread::current().id();

    assert_eq!(unblock(&*SimulatedFileSystem::new(0).handle(), thread).await, thread());
    assert_ne!(unblock(&RealFileSystem, thread).await, thread());
}
