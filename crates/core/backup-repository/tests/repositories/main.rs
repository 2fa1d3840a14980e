//! Repositories in a directory and on an S3 server. The program is also the child process of its client. It needs root.

mod fixture;

use std::io::{self, Write};
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use backup_repository::{Access, ErrorKind, Inspection, SaveOptions, Secret, Subset, Target};
use bytes::Bytes;
use fixture::{Fixture, passphrase, s3_target};
use futures_util::stream;
use harness::{HttpRelay, S3Server};

const TESTS: &[harness::Test<Fixture>] = &[
    (
        "restic_and_drover_restore_all_kinds_of_files_from_s3",
        restic_and_drover_restore_all_kinds_of_files_from_s3,
    ),
    ("packs_are_read_once_for_all_their_files", packs_are_read_once_for_all_their_files),
    ("endpoint_with_the_bucket_is_explained", endpoint_with_the_bucket_is_explained),
    ("lost_pack_and_damaged_snapshot_are_named", lost_pack_and_damaged_snapshot_are_named),
    ("target_without_its_marker_is_only_read", target_without_its_marker_is_only_read),
    ("full_target_is_freed_at_once", full_target_is_freed_at_once),
    (
        "target_without_any_room_frees_a_pack_that_is_partly_in_use",
        target_without_any_room_frees_a_pack_that_is_partly_in_use,
    ),
    ("full_s3_target_is_reported_and_freed", full_s3_target_is_reported_and_freed),
    (
        "new_content_with_the_same_size_and_mtime_is_saved_and_survives_pruning",
        new_content_with_the_same_size_and_mtime_is_saved_and_survives_pruning,
    ),
    (
        "interrupted_reclaim_loses_nothing_and_is_completed",
        interrupted_reclaim_loses_nothing_and_is_completed,
    ),
    ("unfinished_file_of_the_reserve_is_released", unfinished_file_of_the_reserve_is_released),
    (
        "file_that_equals_the_blob_of_a_directory_survives_pruning",
        file_that_equals_the_blob_of_a_directory_survives_pruning,
    ),
    ("extra_file_is_restored_with_the_directory", extra_file_is_restored_with_the_directory),
    ("concurrent_prune_is_not_reported_as_damage", concurrent_prune_is_not_reported_as_damage),
    ("incomplete_source_leaves_no_snapshot", incomplete_source_leaves_no_snapshot),
    ("restic_and_drover_honour_the_locks_of_each_other", restic_and_drover_honour_the_locks_of_each_other),
    ("read_only_target_is_not_changed", read_only_target_is_not_changed),
    (
        "full_or_unmounted_target_is_reported_and_keeps_its_snapshots",
        full_or_unmounted_target_is_reported_and_keeps_its_snapshots,
    ),
    (
        "damage_is_reported_and_does_not_spread_after_a_repair",
        damage_is_reported_and_does_not_spread_after_a_repair,
    ),
];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|first| first == backup_repository::SUBCOMMAND) {
        backup_repository::child_main();
    }
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).expect("the tests run as root");
    Fixture::create().shell("mount --make-rprivate /");
    harness::run(TESTS, &args, |test| test(&Fixture::create()))
}

fn restic_and_drover_restore_all_kinds_of_files_from_s3(test: &Fixture) {
    let server = S3Server::start(&test.path(""));
    let target = s3_target(&server.endpoint, S3Server::SECRET_ACCESS_KEY);
    test.fails(ErrorKind::MissingMarker, test.client.check_target(&target));
    test.initialize(&target);
    let repository = test.ok(test.client.open_or_create(&target, "volumes/a", &passphrase()));
    test.shell(
        r#"cd source; mkdir a a/empty; head -c 3M /dev/urandom >a/large; truncate -s 4M sparse; echo 1 >a.b; ln a.b a/link
        echo '{"nodes":[]}' >a/blob-of-an-empty-directory
        touch "$(printf 'x\377"')"; ln -s /absent symlink; mkfifo fifo; chown -Rh 70:71 .; chmod 4750 a.b; chmod 1770 ."#,
    );
    xattr::set(test.path("source/a.b"), "user.name", b"value").expect("attributes are supported");

    let snapshot = test.ok(test.save(&repository));
    test.ok(test.restore(&repository, &snapshot, "restored"));
    test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
    let restic = format!("restic -r s3:{}/target/prod/volumes/a", server.endpoint);
    test.shell(&format!("{restic} check --read-data; {restic} restore latest --target by-restic"));

    for copy in ["restored", "by-restic/data"] {
        assert_eq!(test.listing(copy), test.listing("source"), "{copy}");
        assert_eq!(
            xattr::get(test.path(copy).join("a.b"), "user.name").ok().flatten(),
            Some(b"value".to_vec())
        );
    }
    test.shell("test $(stat -c %b restored/sparse) -lt 100");
    assert_eq!(snapshot.size_bytes - snapshot.allocated_bytes(), 4 << 20);
    assert_eq!(test.ok(test.client.list_repositories(&target, "volumes")), ["volumes/a"]);
    test.fails(ErrorKind::Other, test.restore(&repository, &snapshot, "restored"));
    test.fails(ErrorKind::WrongPassphrase, test.client.open(&target, "cluster", &Secret("wrong".to_owned())));
    test.fails(ErrorKind::Denied, test.client.check_target(&s3_target(&server.endpoint, "wrong")));
}

fn packs_are_read_once_for_all_their_files(test: &Fixture) {
    let server = S3Server::start(&test.path(""));
    let relay = HttpRelay::start(&server.endpoint, Duration::ZERO).expect("loopback has a free port");
    let repository = test.initialize(&s3_target(&relay.endpoint, S3Server::SECRET_ACCESS_KEY));
    let pack_reads = || {
        let requests = relay.take_requests();
        requests.iter().filter(|line| line.starts_with("GET /target/prod/cluster/data/")).count()
    };
    test.shell("cd source; for n in $(seq 300); do mkdir $n; echo $n >$n/file; echo equal >$n/copy; done");
    test.ok(test.save(&repository));
    test.shell("echo changed >source/150/file");

    let snapshot = test.ok(test.save(&repository));
    let by_save = pack_reads();
    test.ok(test.restore(&repository, &snapshot, "restored"));
    let by_restore = pack_reads();

    // Each save has written one pack of trees and one of data.
    assert_eq!(by_save, 1);
    assert!(by_restore <= 4, "{by_restore} reads");
    assert_eq!(test.listing("restored"), test.listing("source"));
}

fn endpoint_with_the_bucket_is_explained(test: &Fixture) {
    let server = S3Server::start(&test.path(""));
    let target = s3_target(&format!("{}/target/", server.endpoint), S3Server::SECRET_ACCESS_KEY);

    let result = test.ok(async { Ok(test.client.initialize_target(&target, &passphrase()).await) });

    let error = result.expect_err("the server cannot list the bucket");
    assert!(error.message.contains("the endpoint must not include the bucket"), "{error}");
}

fn new_content_with_the_same_size_and_mtime_is_saved_and_survives_pruning(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    test.shell("head -c 1M /dev/urandom >source/large; echo old >source/file; touch -d @1000 source/file");
    let old = [test.ok(test.save(&repository)).id];
    assert_eq!(test.ok(test.client.snapshots(&repository)).len(), 1);
    test.shell("echo new >source/file; touch -d @1000 source/file");

    let new = test.ok(test.save(&repository));
    test.ok(test.client.forget(&repository, &old));
    test.fails(ErrorKind::Damaged, test.client.prune(&repository, &old));
    test.ok(test.client.prune(&repository, std::slice::from_ref(&new.id)));

    assert!(new.added_bytes < 10_000, "{new:?}");
    let files = test.ok(test.client.read_each(&repository, &[old[0].clone(), new.id.clone()], "data/file"));
    let files: Vec<_> = files.into_iter().map(|file| file.map_err(|error| error.kind)).collect();
    assert_eq!(files, [Err(ErrorKind::NotFound), Ok(b"new\n".to_vec())]);
    assert_eq!(test.ok(test.client.snapshots(&repository)), [new]);
    test.shell("restic check --read-data");
}

fn incomplete_source_leaves_no_snapshot(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    let complete =
        test.ok(test.client.save_bytes(&repository, "dump", "rows".into(), SaveOptions::default()));
    let failing = stream::iter([Ok(Bytes::from(vec![1; 1 << 20])), Err(io::Error::other("exit status 1"))]);
    test.shell(&format!("mkdir -p source/{}", format!("{}/", "a".repeat(199)).repeat(19)));

    test.fails(
        ErrorKind::Source,
        test.client.save_stream(&repository, "dump", failing, SaveOptions::default(), &|_| {}),
    );
    test.fails(ErrorKind::Source, test.save(&repository));

    assert_eq!(test.ok(test.client.snapshots(&repository)), [complete]);
    assert_eq!(test.shell("restic dump latest /dump"), "rows");
}

fn restic_and_drover_honour_the_locks_of_each_other(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    let endless = stream::pending::<io::Result<Bytes>>();
    let mut save =
        Box::pin(test.client.save_stream(&repository, "dump", endless, SaveOptions::default(), &|_| {}));
    test.ok(async {
        tokio::select! {
            result = &mut save => result.map(drop),
            result = test.wait_for_locks(1) => result,
        }
    });

    assert_eq!(test.shell("restic prune >&2 || echo $?"), "11\n");
    drop(save);
    test.ok(test.wait_for_locks(0));
    assert!(test.ok(test.client.snapshots(&repository)).is_empty());

    let mut restic =
        test.command("restic backup -q --stdin").stdin(Stdio::piped()).spawn().expect("sh starts");
    // More than a pipe holds: restic reads only once it has the lock.
    restic.stdin.as_mut().expect("it is piped").write_all(&vec![0; 2 << 20]).expect("restic reads");
    test.fails(ErrorKind::Locked, test.client.prune(&repository, &[]));
    restic.wait().expect("restic ends with its input");
    test.ok(test.client.prune(&repository, &[]));
}

fn read_only_target_is_not_changed(test: &Fixture) {
    let mut repository = test.initialize(&test.directory_target());
    let snapshot = test.ok(test.save(&repository));
    repository.target.access = Access::ReadOnly;
    let before = test.listing("target");

    test.initialize(&repository.target);
    test.ok(test.restore(&repository, &snapshot, "restored"));
    test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
    test.fails(ErrorKind::ReadOnly, test.save(&repository));
    test.fails(ErrorKind::ReadOnly, test.client.forget(&repository, &[snapshot.id]));
    test.fails(ErrorKind::ReadOnly, test.client.prune(&repository, &[]));
    test.fails(ErrorKind::ReadOnly, test.client.reclaim(&repository, &[]));
    test.fails(ErrorKind::ReadOnly, test.client.repair(&repository));
    test.fails(ErrorKind::ReadOnly, test.client.set_owner(&repository.target, "other"));
    test.fails(ErrorKind::ReadOnly, test.client.open_or_create(&repository.target, "new", &passphrase()));

    assert_eq!(test.listing("target"), before);
}

fn full_or_unmounted_target_is_reported_and_keeps_its_snapshots(test: &Fixture) {
    test.shell("mount -t tmpfs -o size=33m tmpfs target; echo old >source/file");
    let repository = test.initialize(&test.directory_target());
    let old = test.ok(test.save(&repository));
    test.shell("head -c 2M /dev/urandom >source/file");

    test.fails(ErrorKind::Full, test.save(&repository));

    test.shell("cat /dev/zero >target/filler || true");
    test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
    assert_eq!(test.ok(test.client.read_bytes(&repository, &old.id, "data/file")), b"old\n");
    assert_eq!(test.ok(test.client.snapshots(&repository)), [old]);
    for content in ["releases the reserve", "does not fill it"] {
        test.ok(test.client.save_in_reserve(&repository, "file", content.into(), SaveOptions::default()));
    }
    test.shell("umount target");
    test.fails(ErrorKind::MissingMarker, test.save(&repository));
    test.shell("rmdir target");
    test.fails(ErrorKind::Unreachable, test.client.initialize_target(&repository.target, &passphrase()));
}

fn full_target_is_freed_at_once(test: &Fixture) {
    test.shell("mount -t tmpfs -o size=33m tmpfs target");
    fill_and_free(test, &test.directory_target());
    test.shell("umount target");
}

fn full_s3_target_is_reported_and_freed(test: &Fixture) {
    test.shell("mount -t tmpfs -o size=33m tmpfs target");
    let server = S3Server::start(&test.path(""));
    fill_and_free(test, &s3_target(&server.endpoint, S3Server::SECRET_ACCESS_KEY));
    drop(server);
    test.shell("umount target");
}

fn target_without_any_room_frees_a_pack_that_is_partly_in_use(test: &Fixture) {
    test.shell("mount -t tmpfs -o size=33m tmpfs target");
    let repository = test.initialize(&test.directory_target());
    test.shell("head -c 100K /dev/urandom >source/kept; head -c 500K /dev/urandom >source/expired");
    let old = [test.ok(test.save(&repository)).id];
    test.shell("rm source/expired");
    let (kept, content) = (test.ok(test.save(&repository)), test.listing("source"));
    let reclaim_without_room = || {
        test.shell("cat /dev/zero >>target/filler || true");
        test.ok(test.client.reclaim(&repository, std::slice::from_ref(&kept.id)));
    };
    test.shell("head -c 300K /dev/urandom >source/new");
    reclaim_without_room();
    // Nothing has expired, and a backup must not take the room of the reserve.
    test.fails(ErrorKind::Full, test.save(&repository));

    test.ok(test.client.forget(&repository, &old));
    reclaim_without_room();

    test.ok(test.restore(&repository, &kept, "restored"));
    assert_eq!(test.listing("restored"), content);
    test.ok(test.save(&repository));
    test.shell("restic check --read-data; umount target");
}

fn interrupted_reclaim_loses_nothing_and_is_completed(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    test.shell("head -c 100K /dev/urandom >source/kept; head -c 500K /dev/urandom >source/expired");
    let old = [test.ok(test.save(&repository)).id];
    test.shell("rm source/expired");
    let kept = [test.ok(test.save(&repository)).id];
    test.ok(test.client.forget(&repository, &old));
    test.shell("cp -a target/cluster old");
    test.ok(test.client.reclaim(&repository, &kept));
    test.shell("cp -a target/cluster new");

    for index in ["old/index", "old/index new/index", "new/index"] {
        test.shell(&format!(
            "rm -r target/cluster/index; for it in old/data new/data {index}; do cp -a $it target/cluster; done"
        ));
        assert_eq!(test.ok(test.client.read_bytes(&repository, &kept[0], "data/kept")).len(), 100 << 10);

        test.ok(test.client.reclaim(&repository, &kept));

        test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
        assert_eq!(test.shell("find target/cluster -type f -size +400k"), "", "{index}");
    }
}

fn concurrent_prune_is_not_reported_as_damage(test: &Fixture) {
    let mut repository = test.initialize(&test.directory_target());
    // Both snapshots have the tree of the empty directory, so the prune moves it to another pack.
    test.shell("mkdir source/empty; echo old >source/file");
    let old = [test.ok(test.save(&repository)).id];
    test.shell("echo new >source/file");
    let kept = [test.ok(test.save(&repository)).id];
    test.shell("cp -a target/cluster old");
    test.ok(test.client.forget(&repository, &old));
    test.ok(test.client.reclaim(&repository, &kept));
    test.shell("cp -a target/cluster new; cp -a new/data old");
    repository.target.access = Access::ReadOnly;
    // The prune has written its packs. A FIFO blocks the reader of a snapshot until the prune is complete.
    let prune_during = |snapshot: &str, verify: &dyn Fn()| {
        let fifo = format!("target/cluster/snapshots/{snapshot}");
        test.shell(&format!("rm -r target/cluster; cp -a old target/cluster; rm {fifo}; mkfifo {fifo}"));
        let finish = format!("rm -r target/cluster; cp -a new target/cluster; cat old/snapshots/{snapshot}");
        let script = format!("timeout 120 sh -ec 'exec >{fifo}; {finish}'");
        let mut prune = test.command(&script).spawn().expect("sh starts");
        verify();
        assert!(prune.wait().expect("sh ends").success());
    };

    prune_during(&old[0], &|| test.ok(test.client.check(&repository, Subset::ALL, &|_| {})));
    prune_during(&kept[0], &|| {
        assert_eq!(test.ok(test.client.inspect(&repository, kept.clone().into())), Inspection::default());
    });
}

fn unfinished_file_of_the_reserve_is_released(test: &Fixture) {
    test.shell("mount -t tmpfs -o size=33m tmpfs target");
    let repository = test.initialize(&test.directory_target());
    test.shell("cd target/drover-reserve; mv 0 .0.tmp; rm 1 2 3; cat /dev/zero >../filler || true");

    test.ok(test.client.reclaim(&repository, &[]));

    test.shell("umount target");
}

fn file_that_equals_the_blob_of_a_directory_survives_pruning(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    test.shell(r#"cd source; mkdir empty; echo '{"nodes":[]}' >file; echo old >other"#);
    let old = [test.ok(test.save(&repository)).id];
    test.shell("echo new >source/other");
    let kept = test.ok(test.save(&repository));
    let required = std::slice::from_ref(&kept.id);
    test.ok(test.client.forget(&repository, &old));

    test.ok(test.client.prune(&repository, required));
    test.ok(test.restore(&repository, &kept, "pruned"));
    test.ok(test.client.reclaim(&repository, required));
    test.ok(test.restore(&repository, &kept, "reclaimed"));

    assert_eq!(test.listing("reclaimed"), test.listing("source"));
    test.shell("restic check --read-data");
    test.ok(test.client.forget(&repository, required));
    test.ok(test.client.reclaim(&repository, &[]));
    assert_eq!(test.shell("find target/cluster/data -type f"), "");
}

fn extra_file_is_restored_with_the_directory(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    test.shell("echo 1 >source/a; mkdir source/c; echo 3 >source/c/b; echo 2 >elsewhere");
    let options =
        SaveOptions { extra_file: Some(("b".to_owned(), test.path("elsewhere"))), ..SaveOptions::default() };

    let saved = test.ok(test.client.save_directory(&repository, &test.path("source"), options, &|_| {}));

    test.ok(test.restore(&repository, &saved, "restored"));
    assert_eq!(Vec::from_iter(test.shell("cd restored; cat a b c/b").lines()), ["1", "2", "3"]);
    test.shell("restic check --read-data");
}

fn fill_and_free(test: &Fixture, target: &Target) {
    let repository = test.initialize(target);
    let replace_file = "head -c 400K /dev/urandom >source/file";
    let [old, kept] = [(); 2].map(|()| {
        test.shell(replace_file);
        [test.ok(test.save(&repository)).id]
    });
    test.shell(replace_file);
    test.fails(ErrorKind::Full, test.save(&repository));

    assert_eq!(test.ok(test.client.read_bytes(&repository, &old[0], "data/file")).len(), 400 << 10);
    test.ok(test.client.forget(&repository, &old));
    test.ok(test.client.reclaim(&repository, &kept));

    test.ok(test.save(&repository));
    test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
}

fn damage_is_reported_and_does_not_spread_after_a_repair(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    test.shell("head -c 100K /dev/urandom >source/large; echo intact >source/small");
    let old = test.ok(test.save(&repository));
    test.shell("mv source/large .");
    let only_small = test.ok(test.save(&repository));
    test.shell("mv large source");
    test.shell("dd if=/dev/zero of=$(find target/cluster -type f -size +90k) seek=100 count=1 conv=notrunc");

    test.fails(ErrorKind::Damaged, test.client.check(&repository, Subset::ALL, &|_| {}));
    test.fails(ErrorKind::Damaged, test.restore(&repository, &old, "failed"));
    test.ok(test.client.repair(&repository));

    assert_eq!(test.ok(test.client.read_bytes(&repository, &old.id, "data/small")), b"intact\n");
    test.ok(test.restore(&repository, &only_small, "from-moved-pack"));
    assert_eq!(test.shell("cat from-moved-pack/*"), "intact\n");
    let new = test.ok(test.save(&repository));
    test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
    test.shell("truncate -s 50 target/cluster/index/*");
    test.ok(test.restore(&repository, &new, "restored"));
    assert_eq!(test.listing("restored"), test.listing("source"));
}

fn lost_pack_and_damaged_snapshot_are_named(test: &Fixture) {
    let repository = test.initialize(&test.directory_target());
    let inspect = |id: &str| {
        let found = test.ok(test.client.inspect(&repository, [id.to_owned()].into()));
        (found.has_wrong_index, found.incomplete.len())
    };
    test.shell("head -c 100K /dev/urandom >source/file");
    let old = test.ok(test.save(&repository)).id;
    assert_eq!(inspect(&old), (false, 0));

    test.shell("find target/cluster -type f -size +90k -delete; echo new >source/file");
    assert_eq!(inspect(&old), (true, 1));
    test.ok(test.client.repair(&repository));
    let new = test.ok(test.save(&repository)).id;

    assert_eq!([inspect(&old), inspect(&new)], [(false, 1), (false, 0)]);
    test.ok(test.client.check(&repository, Subset::ALL, &|_| {}));
    test.shell(&format!("truncate -s 50 target/cluster/snapshots/{old}"));
    assert_eq!(test.ok(test.client.snapshot_listing(&repository)).unreadable, [old.as_str()]);
    test.ok(test.client.repair(&repository));
    assert_eq!(test.ok(test.client.snapshot_listing(&repository)).unreadable, [old]);
}

fn target_without_its_marker_is_only_read(test: &Fixture) {
    let mut repository = test.initialize(&test.directory_target());
    let snapshot = test.ok(test.save(&repository));
    test.shell("rm target/drover-target.json");

    test.fails(ErrorKind::MissingMarker, test.save(&repository));
    repository.target.access = Access::ReadOnly;
    test.ok(test.client.open(&repository.target, "cluster", &passphrase()));
    test.ok(test.restore(&repository, &snapshot, "restored"));
    test.fails(ErrorKind::MissingMarker, test.client.owner(&repository.target));

    test.ok(test.client.set_owner(&test.directory_target(), "new"));
    test.ok(test.client.check_target(&repository.target));
}
