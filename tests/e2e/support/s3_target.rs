//! A target of backups: `rclone serve s3` on a host of a lab.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use super::programs::program_path;
use super::{BackgroundProcess, CommandOutput, Lab, eventually};

const CREDENTIALS: &str = "AWS_ACCESS_KEY_ID=test-key\nAWS_SECRET_ACCESS_KEY=test-secret\n";

/// A prefix in a bucket, with the files of its credentials and its passphrase.
pub struct S3Target<'a> {
    lab: &'a Lab,
    host: &'a str,
    server: Option<BackgroundProcess>,
    dir: TempDir,
}

impl<'a> S3Target<'a> {
    pub fn start(lab: &'a Lab, host: &'a str) -> Self {
        let mut target = Self { lab, host, server: None, dir: tempfile::tempdir().unwrap() };
        fs::create_dir_all(target.dir.path().join("buckets/backups")).unwrap();
        fs::write(target.dir.path().join("credentials"), CREDENTIALS).unwrap();
        fs::write(target.passphrase_file(), "the passphrase of the test\n").unwrap();
        target.serve();
        target
    }

    /// Starts the server, and waits until it answers.
    pub fn serve(&mut self) {
        let mut command = self.lab.command_on(self.host, &["sh", "-c", r#"echo $$ >"$0" && exec "$@""#]);
        command.arg(self.dir.path().join("pid")).arg(program_path("rclone"));
        command.args([
            "serve",
            "s3",
            "--config=/dev/null",
            "--no-cleanup",
            "--auth-key=test-key,test-secret",
        ]);
        // An ETag would cost a read of the whole pack for each range and listing.
        command.args(["--etag-hash=", "--addr", &self.address()]).arg(self.dir.path().join("buckets"));
        self.server = Some(BackgroundProcess::start(command));
        let request = format!("curl -sS -m 5 http://{}", self.address());
        eventually("rclone answers", || self.lab.sh(self.host, &request).into_result());
    }

    /// Kills the server, which otherwise ends with the lab.
    pub fn kill(&mut self) {
        let server = self.server.take().expect("the server runs");
        let pid = fs::read_to_string(self.dir.path().join("pid")).unwrap();
        self.lab.run(self.host, &["kill", "-KILL", pid.trim()]).success();
        server.wait();
    }

    fn address(&self) -> String {
        format!("{}:9000", self.lab.address(self.host))
    }

    pub fn passphrase_file(&self) -> String {
        format!("{}/passphrase", self.dir.path().display())
    }

    /// Returns the location and the flags for `backup target set` and `--restore`.
    pub fn arguments(&self) -> String {
        format!(
            "s3://backups/prod --endpoint http://{} --credentials-file {}/credentials --passphrase-file {}",
            self.address(),
            self.dir.path().display(),
            self.passphrase_file()
        )
    }

    /// Returns the place where the server stores an object or a folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("buckets/backups/prod").join(name)
    }

    /// Returns the path, time and checksum of each object in a folder. The times of folders reveal temporary objects.
    pub fn contents(&self, folder: &str) -> BTreeSet<String> {
        let mut find = Command::new("find");
        find.arg(self.path(folder)).args(["-printf", "%p %T@\\n", "-type", "f", "-exec", "cksum", "{}", ";"]);
        let (text, _) = eventually("no object vanishes", || CommandOutput::run(&mut find).into_result());
        text.lines().map(str::to_owned).collect()
    }

    /// Returns the name of the only repository of a volume.
    pub fn repository(&self, volume: &str) -> String {
        let entries = fs::read_dir(self.path("volumes")).unwrap();
        let mut names =
            Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
        names.retain(|name| name.starts_with(&format!("{volume}-")));
        assert_eq!(names.len(), 1, "{names:?}");
        format!("volumes/{}", names[0])
    }

    /// Runs restic. It takes no lock, since killed processes leave theirs.
    pub fn restic(&self, repository: &str, args: &str) -> CommandOutput {
        // Without keys, restic would ask the metadata service of a cloud.
        let keys = CREDENTIALS.replace('\n', " ");
        let url = format!("s3:http://{}/backups/prod/{repository}", self.address());
        let flags = format!("--no-cache --no-lock -r {url} -p {}", self.passphrase_file());
        self.lab.sh(self.host, &format!("{keys} restic {flags} {args}"))
    }
}

impl Lab {
    /// Returns the ids of the backups of a volume in the target, the oldest first.
    pub fn backup_ids(&self, volume: &str) -> Vec<String> {
        let list = || self.drover("m1", "backup ls --all --format '{{.Name}} {{.ID}}'").into_result();
        let (text, _) = eventually("the backups are listed", list);
        let prefix = format!("{volume} ");
        text.lines().rev().filter_map(|line| line.strip_prefix(&prefix)).map(str::to_owned).collect()
    }
}
