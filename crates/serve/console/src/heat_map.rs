//! A file with the load of all keys over time.

use crate::files::file;
use crate::json;
use isotherm_client::{ActivityHistory, LoadHistory};

/// A page that shows `history`, with the hot prefixes of `activity`, without a cluster or a network.
pub fn heat_map_page(history: &LoadHistory, activity: &ActivityHistory) -> String {
    let text = |name| file(name).map_or("", |file| file.text);
    // In a script element only `<` can end the data.
    let data = json::load_history(history, activity).to_string().replace('<', "\\u003c");
    let (style, script) = (text("console.css"), text("heat-map.js"));
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Isotherm: load of all keys</title>
<style>{style}</style>
</head>
<body>
<main id="page"></main>
<script type="application/json" id="history">{data}</script>
<script type="module">
{script}
const history = JSON.parse(document.getElementById("history").textContent);
new HeatMap(document.getElementById("page")).show(history);
</script>
</body>
</html>
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_client::LoadEvent;

    #[test]
    fn text_in_the_data_cannot_end_the_script() {
        let reason = "</script><script>alert(1)</script>".to_owned();
        let event = LoadEvent { reason, ..LoadEvent::default() };
        let page = heat_map_page(
            &LoadHistory { columns: Vec::new(), events: vec![event] },
            &ActivityHistory::default(),
        );
        assert!(!page.contains("<script>alert") && page.contains("\\u003cscript>alert(1)"));
        assert_eq!(page.matches("</script>").count(), 2);
    }
}
