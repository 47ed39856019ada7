//! Suggests corrections for mistyped names.

/// Returns the name that is most similar to `typed`, or `None` if no name is close enough. The
/// first name wins a tie.
pub fn nearest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase();
    let length = typed.chars().count();
    let edits_max = if length <= 4 { 1 } else { 2 };
    let distance = |name: &str| {
        let name = name.to_lowercase();
        match strsim::osa_distance(&typed, &name) {
            edits if edits <= edits_max => Some(edits),
            _ if length >= 3 && name.starts_with(&typed) => Some(edits_max + 1),
            _ => None,
        }
    };
    let candidates = names.into_iter().filter_map(|name| Some((distance(name)?, name)));
    candidates.min_by_key(|(edits, _)| *edits).map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_near_names_are_suggested() {
        let suggest =
            |typed| nearest(typed, ["tree", "get", "set", "getAcl", "health", "completions"]);
        for (typed, name) in
            [("gte", "get"), ("helth", "health"), ("GETACL", "getAcl"), ("compl", "completions")]
        {
            assert_eq!(suggest(typed), Some(name));
        }
        assert_eq!((suggest("fly"), suggest("")), (None, None));
    }
}
