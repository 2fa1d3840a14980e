//! The web interface: files for web browsers, embedded in the binary.
//!
//! They use the Engine API of the server that they come from, and need neither a build step nor other servers. Text of
//! users is set as text, never as markup (`core/dom.js`).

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
    "activity/change.js",
    "activity/recent.js",
    "activity/section.js",
    "charts/chart.js",
    "charts/charts.css",
    "charts/charts_view.js",
    "components/dialog.js",
    "components/diff.js",
    "components/fields.js",
    "components/forecast.js",
    "components/icon.js",
    "components/page.js",
    "components/paging.js",
    "components/problems.js",
    "components/risks.js",
    "components/silence.js",
    "components/table.js",
    "components/task_marks.js",
    "components/values.js",
    "core/access.js",
    "core/api.js",
    "core/app.js",
    "core/command.js",
    "core/connection.js",
    "core/dom.js",
    "core/format.js",
    "core/resources.js",
    "core/router.js",
    "core/socket.js",
    "core/state.js",
    "core/usage.js",
    "frame/alerts.js",
    "frame/frame.css",
    "frame/navigation.js",
    "frame/search.js",
    "icon.svg",
    "index.html",
    "jobs/job_actions.js",
    "jobs/job_table.js",
    "jobs/runs.js",
    "jobs/section.js",
    "logs/ansi.js",
    "logs/download.js",
    "logs/log_buffer.js",
    "logs/log_controls.js",
    "logs/log_line.js",
    "logs/log_reader.js",
    "logs/log_stream.js",
    "logs/logs.css",
    "logs/logs_view.js",
    "logs/selection.js",
    "main.js",
    "nodes/label_dialog.js",
    "nodes/node_actions.js",
    "nodes/node_card.js",
    "nodes/node_view.js",
    "nodes/nodes.css",
    "nodes/nodes_view.js",
    "nodes/replay.js",
    "nodes/section.js",
    "overview/figures.js",
    "overview/name_dialog.js",
    "overview/overview.css",
    "overview/section.js",
    "overview/verdict.js",
    "resources/backups.js",
    "resources/cells.js",
    "resources/create_dialog.js",
    "resources/images.js",
    "resources/networks.js",
    "resources/references.js",
    "resources/resources.css",
    "resources/routes.js",
    "resources/secrets.js",
    "resources/volumes.js",
    "sections.js",
    "services/addresses.js",
    "services/deploy_dialog.js",
    "services/exposure.js",
    "services/revision_rows.js",
    "services/revisions.js",
    "services/section.js",
    "services/service_actions.js",
    "services/service_api.js",
    "services/service_state.js",
    "services/service_table.js",
    "services/service_view.js",
    "services/services.css",
    "services/spec_edits.js",
    "services/specification.js",
    "services/tabbed_page.js",
    "services/task_table.js",
    "services/task_view.js",
    "services/timeline.js",
    "services/update_dialog.js",
    "stacks/deploy_view.js",
    "stacks/edit_view.js",
    "stacks/hidden_digests.js",
    "stacks/hidden_values.js",
    "stacks/section.js",
    "stacks/stack_actions.js",
    "stacks/stack_table.js",
    "stacks/stack_view.js",
    "stacks/stacks.css",
    "stacks/variables.js",
    "style.css",
    "styles/components.css",
    "styles/controls.css",
    "styles/theme.css",
    "terminal/keys.js",
    "terminal/screen.js",
    "terminal/terminal.css",
    "terminal/terminal_view.js",
];

/// Returns a file by its path below `assets`.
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
    const BYTES_MAX: usize = 600_000;

    #[test]
    fn files_are_small_and_have_a_type() {
        let total: usize = FILES.iter().map(|(_, content)| content.len()).sum();

        assert!(total < BYTES_MAX, "{total}");
        assert!(FILES.iter().all(|(name, _)| file(name).is_some()));
        assert!(file("../Cargo.toml").is_none());
    }

    #[test]
    fn imported_files_are_embedded() {
        let is_import =
            |line: &&str| ["import ", "} from ", "@import "].iter().any(|start| line.starts_with(start));
        for (name, content) in FILES {
            let folder = &name[..name.find('/').map_or(0, |slash| slash + 1)];
            let imports = std::str::from_utf8(content).unwrap().lines().filter(is_import);
            for path in imports.filter_map(|line| line.split('"').nth(1)) {
                let beside = format!("{folder}{}", path.trim_start_matches("./"));
                assert!(file(path.strip_prefix("../").unwrap_or(&beside)).is_some(), "{name}: {path}");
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
