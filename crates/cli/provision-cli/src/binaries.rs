//! The binaries that are uploaded: this program itself, or those of a release.

use std::collections::BTreeMap;
use std::env::consts::{ARCH, OS};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use sha2::{Digest, Sha256};

/// Where `install.sh` records the source and the checksums of the release, from the directory of this program.
const RECORD_DIRECTORY: &str = "../share/drover";

/// A binary for each processor, read once.
pub struct Binaries {
    source: Option<String>,
    by_machine: BTreeMap<String, Arc<Vec<u8>>>,
}

impl Binaries {
    pub fn new(source: Option<String>) -> Self {
        Self { source, by_machine: BTreeMap::new() }
    }

    pub async fn get(&mut self, machine: &str) -> Result<Arc<Vec<u8>>> {
        if !self.by_machine.contains_key(machine) {
            let binary = self.load(machine).await?;
            self.by_machine.insert(machine.to_owned(), Arc::new(binary));
        }
        Ok(Arc::clone(&self.by_machine[machine]))
    }

    async fn load(&self, machine: &str) -> Result<Vec<u8>> {
        let name = match machine {
            "x86_64" => "drover-linux-amd64",
            "aarch64" => "drover-linux-arm64",
            _ => bail!("has the processor {machine}, but a node needs x86-64 or arm64"),
        };
        if let Some(source) = &self.source {
            return read_verified(source, name, &read(source, "SHA256SUMS").await?).await;
        }
        let program = std::env::current_exe().and_then(std::fs::canonicalize).context("find this program")?;
        if (OS, ARCH) == ("linux", machine) {
            return std::fs::read(program).context("read this program");
        }
        let recorded =
            |file: &str| std::fs::read_to_string(program.with_file_name(RECORD_DIRECTORY).join(file));
        let (Ok(source), Ok(sums)) = (recorded("source"), recorded("SHA256SUMS")) else {
            bail!("needs {name}; name the directory or URL of a release with --from")
        };
        read_verified(source.trim(), name, sums.as_bytes()).await
    }
}

async fn read_verified(source: &str, name: &str, sums: &[u8]) -> Result<Vec<u8>> {
    let binary = read(source, name).await?;
    let digest = hex::encode(Sha256::digest(&binary));
    let is_match = |line: &str| {
        line.split_whitespace().map(|word| word.trim_start_matches('*')).eq([digest.as_str(), name])
    };
    ensure!(String::from_utf8_lossy(sums).lines().any(is_match), "{name} does not match SHA256SUMS");
    Ok(binary)
}

/// Downloads with curl, as `install.sh` does, so that the same proxies and certificates apply.
async fn read(source: &str, name: &str) -> Result<Vec<u8>> {
    let protocols = match source.split_once("://") {
        None => {
            let path = Path::new(source).join(name);
            return std::fs::read(&path).with_context(|| format!("read {}", path.display()));
        }
        Some(("http", _)) => "=http,https",
        Some(_) => "=https",
    };
    let mut curl = tokio::process::Command::new("curl");
    curl.args(["-fsSL", "--connect-timeout", "30", "--speed-time", "60", "--proto", protocols, "--url"]);
    curl.arg(format!("{}/{name}", source.trim_end_matches('/')));
    let output = curl.kill_on_drop(true).output().await.context("run curl")?;
    ensure!(output.status.success(), "download {name}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn binary_that_differs_from_its_checksum_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let digest = hex::encode(Sha256::digest("a"));
        let sums = format!("{digest}  drover-linux-amd64\n{digest}  drover-linux-arm64\n");
        for (name, text) in
            [("SHA256SUMS", sums.as_str()), ("drover-linux-amd64", "a"), ("drover-linux-arm64", "b")]
        {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let mut binaries = Binaries::new(Some(dir.path().display().to_string()));

        assert_eq!(*binaries.get("x86_64").await.unwrap(), b"a");
        assert!(binaries.get("aarch64").await.unwrap_err().to_string().contains("SHA256SUMS"));
        assert!(binaries.get("riscv64").await.is_err());
    }
}
