//! Advice for a name that no row has.

const SIMILAR_MAX: usize = 3;
const LISTED_MAX: usize = 10;
const COMPARED_CHARS_MAX: usize = 200;
/// Jaro similarity from which a name is suggested.
const SIMILARITY_MIN: f64 = 0.8;

/// Suggests the `names` that resemble `typed`, or lists the first ones. `stem` is the part of a name that is compared.
pub fn advice(typed: &str, names: &[&str], stem: fn(&str) -> &str) -> String {
    if names.is_empty() {
        return "the values are neither JSON objects nor hashes".to_owned();
    }
    if let Some(suggestion) = suggestion(typed, names, stem) {
        return suggestion;
    }
    let more = if names.len() > LISTED_MAX { ", …" } else { "" };
    format!("the fields are {}{more}", names[..names.len().min(LISTED_MAX)].join(", "))
}

/// The question of [`advice`], if any of the `names` resembles `typed`.
pub fn suggestion(typed: &str, names: &[&str], stem: fn(&str) -> &str) -> Option<String> {
    let folded = |name: &str| -> String {
        let chars = stem(name).chars().filter(|c| c.is_alphanumeric());
        chars.take(COMPARED_CHARS_MAX).flat_map(char::to_lowercase).collect()
    };
    let wanted = folded(typed);
    let similarity = |name: &str| {
        let name = folded(name);
        // The right name at another depth.
        let least = if name.ends_with(&wanted) { SIMILARITY_MIN } else { 0.0 };
        strsim::jaro(&name, &wanted).max(least)
    };
    let mut similar: Vec<_> = names.iter().map(|name| (similarity(name), *name)).collect();
    similar.retain(|(similarity, _)| *similarity >= SIMILARITY_MIN);
    similar.sort_by(|a, b| b.0.total_cmp(&a.0));
    let best: Vec<_> = similar.iter().take(SIMILAR_MAX).map(|(_, name)| *name).collect();
    (!best.is_empty()).then(|| format!("did you mean {}?", best.join(" or ")))
}
