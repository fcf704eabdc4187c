//! The files of the page. They are part of the binary, and are served as they are.

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

/// A file of the page.
#[derive(Debug, Clone, Copy)]
pub struct PageFile {
    pub name: &'static str,
    pub kind: &'static str,
    pub text: &'static str,
}

macro_rules! files {
    ($($name:literal: $kind:expr,)*) => {
        &[$(PageFile { name: $name, kind: $kind, text: include_str!(concat!("../pages/", $name)) }),*]
    };
}

pub const INDEX: PageFile =
    PageFile { name: "index.html", kind: HTML, text: include_str!("../pages/index.html") };

const FILES: &[PageFile] = files! {
    "backups.js": SCRIPT,
    "charts.js": SCRIPT,
    "console.css": STYLE,
    "console.js": SCRIPT,
    "diagnosis.js": SCRIPT,
    "elements.js": SCRIPT,
    "heat-map.js": SCRIPT,
    "icon.svg": "image/svg+xml",
    "lines.js": SCRIPT,
    "load.js": SCRIPT,
    "nodes.js": SCRIPT,
    "operations.js": SCRIPT,
    "overview.js": SCRIPT,
    "plot.js": SCRIPT,
    "query-result.js": SCRIPT,
    "query.js": SCRIPT,
    "ranges.js": SCRIPT,
    "result-axes.js": SCRIPT,
    "result-chart.js": SCRIPT,
    "running.js": SCRIPT,
    "settings.js": SCRIPT,
    "statements.js": SCRIPT,
    "tables.js": SCRIPT,
    "totals.js": SCRIPT,
    "vendor/uPlot.iife.min.js": SCRIPT,
    "vendor/uPlot.min.css": STYLE,
    "viewer.js": SCRIPT,
};

/// The file with this name.
pub fn file(name: &str) -> Option<PageFile> {
    FILES.iter().find(|file| file.name == name).copied()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Every file that the page or one of its scripts names is part of the binary, and each is named.
    #[test]
    fn named_files_exist() {
        let own = FILES.iter().filter(|file| !file.name.starts_with("vendor/"));
        let mut named: Vec<String> = Vec::new();
        for text in own.map(|file| file.text).chain([INDEX.text]) {
            for quoted in text.split('"').skip(1).step_by(2) {
                let path = quoted.strip_prefix("./").or_else(|| quoted.strip_prefix("console/"));
                named.extend(path.filter(|path| path.contains('.')).map(str::to_owned));
            }
        }
        assert!(named.len() >= FILES.len(), "{named:?}");
        for name in &named {
            assert!(file(name).is_some(), "{name} is not in FILES");
        }
        for file in FILES {
            assert!(named.iter().any(|name| name == file.name), "nothing names {}", file.name);
        }
    }
}
