//! The web interface: files for web browsers, embedded in the binary.
//!
//! They use the Engine API of the server that they come from, and need neither a build step nor other servers. Text of
//! users is set as text, never as markup (`dom.js`).

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::OnceLock;

/// A file of the web interface.
#[derive(Debug, Clone, Copy)]
pub struct File {
    pub content_type: &'static str,
    pub content: &'static [u8],
}

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_bytes!(concat!("../assets/", $name)))),*]
    };
}

const FILES: &[(&str, &[u8])] = files![
    "index.html",
    "style.css",
    "icon.svg",
    "main.js",
    "api.js",
    "chart.js",
    "charts_view.js",
    "cluster_view.js",
    "deploy_dialog.js",
    "dialog.js",
    "diff.js",
    "dom.js",
    "forecast.js",
    "format.js",
    "logs_view.js",
    "node_view.js",
    "replay.js",
    "service_actions.js",
    "service_view.js",
    "services_view.js",
    "state.js",
    "task_view.js",
    "terminal_view.js",
    "usage.js",
];

/// Returns a file by its name.
pub fn file(name: &str) -> Option<File> {
    let (_, content) = FILES.iter().find(|(known, _)| *known == name)?;
    let content_type = match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => return None,
    };
    Some(File { content_type, content })
}

/// Returns an identifier of the contents of all files.
pub fn version() -> &'static str {
    static VERSION: OnceLock<String> = OnceLock::new();
    VERSION.get_or_init(|| {
        let mut hasher = DefaultHasher::new();
        FILES.hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit for all files. They are read over slow connections too.
    const BYTES_MAX: usize = 300_000;

    #[test]
    fn files_are_small_and_have_a_type() {
        let total: usize = FILES.iter().map(|(_, content)| content.len()).sum();

        assert!(total < BYTES_MAX, "{total}");
        assert!(FILES.iter().all(|(name, _)| file(name).is_some()));
        assert!(file("../Cargo.toml").is_none());
    }

    #[test]
    fn scripts_import_only_files_that_exist() {
        for (name, content) in FILES {
            let text = std::str::from_utf8(content).unwrap();
            for line in text.lines().filter(|line| line.starts_with("import ") || line.starts_with("} from "))
            {
                let imported = line.split(['"', '\'']).nth(1).and_then(|path| path.strip_prefix("./"));
                assert!(imported.is_some_and(|imported| file(imported).is_some()), "{name}: {line}");
            }
        }
    }

    #[test]
    fn no_script_writes_markup_or_loads_from_other_servers() {
        for (name, content) in FILES {
            let text = std::str::from_utf8(content).unwrap();
            for forbidden in
                ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "https://"]
            {
                assert!(!text.contains(forbidden), "{name} contains {forbidden}");
            }
        }
    }
}
