//! Damaged descriptions of a chunk on disk.

use crate::testing::{History, named, second};
use crate::{CacheBudget, Image, equals_rows, lacks_fields};
use isotherm_types::KeyRange;
use std::rc::Rc;

#[test]
fn chunk_with_any_description_is_refused_or_read() {
    let (mut history, budget, fields) =
        (History::default(), CacheBudget::new(0, 2, None), [named("a")]);
    history.put("1", Some(r#"{"a":1}"#.into())).expires_at = Some(second(1));
    history.put("3", Some(r#"{"A":"x","b":2}"#.into()));
    history.store(&KeyRange::all(), &fields, &budget);
    history.put("2", Some(r#"{"a":[3]}"#.into()));
    isotherm_fuzz::fuzz("chunk_description", [history.files[0].sections[0].clone()], |input| {
        let mut history = history.clone();
        Rc::make_mut(&mut history.files[0].sections)[0] = input.to_vec();
        let chunk = history.chunk(0);
        lacks_fields(&chunk, &fields);
        let Ok(is_equal) = equals_rows(&chunk, &history);
        assert_eq!(is_equal.is_some(), Image::of_patches(&chunk, &budget).is_some());
        let Ok(_) = Image::of_rows(&history, &KeyRange::all(), &fields, &budget);
    });
}
