//! The layout of a JSON object: all its bytes but the values. Rows of a table mostly share it, and comparing these bytes is
//! quicker than parsing the names and looking them up.

use super::json;

const MEMBERS_MAX: usize = 256;
const WORD: usize = size_of::<u128>();

#[derive(Debug)]
pub(super) struct Shape {
    members: Vec<Member>,
    /// What follows the last value.
    end: Vec<u8>,
}

#[derive(Debug)]
struct Member {
    /// What precedes the value, such as `,"price":`.
    before: Vec<u8>,
    /// The same as two words with their masks, unless it is longer.
    words: Option<[(u128, u128); 2]>,
    /// Who wants the value.
    readers: Vec<usize>,
}

impl Member {
    fn new(before: &[u8], readers: Vec<usize>) -> Self {
        let word = |at: usize| {
            before.iter().skip(at).take(WORD).rfold((0, 0), |(word, mask), byte| {
                (word << 8 | u128::from(*byte), mask << 8 | 0xff)
            })
        };
        Self {
            before: before.to_vec(),
            words: (before.len() <= 2 * WORD).then(|| [0, WORD].map(word)),
            readers,
        }
    }

    #[inline(always)]
    fn begins(&self, text: &[u8]) -> bool {
        match (self.words, text.as_chunks().0) {
            (Some([(a, a_mask), (b, b_mask)]), [first, second, ..]) => {
                (u128::from_le_bytes(*first) & a_mask == a)
                    & (u128::from_le_bytes(*second) & b_mask == b)
            }
            _ => text.starts_with(&self.before),
        }
    }
}

impl Shape {
    /// The shape of a valid object. `readers` says who wants the value at a position.
    pub fn of(object: &[u8], readers: impl Fn(usize) -> Vec<usize>) -> Option<Self> {
        let (mut members, mut passed) = (Vec::new(), 0);
        json::object(object, json::skip_space(object, 0), |_, start| {
            members.push(Member::new(&object[passed..start], readers(start)));
            passed = json::value(object, start).filter(|_| members.len() <= MEMBERS_MAX)?;
            Some(passed)
        })?;
        Some(Self { members, end: object[passed..].to_vec() })
    }

    /// Gives each reader the start and end of its value. Returns whether `text` is valid JSON of this shape.
    #[inline]
    pub fn read(&self, text: &[u8], mut found: impl FnMut(usize, usize, usize)) -> bool {
        let end = self.members.iter().try_fold(0, |at, member| {
            let start = member.begins(&text[at..]).then_some(at + member.before.len())?;
            let end = json::value(text, start)?;
            member.readers.iter().for_each(|reader| found(*reader, start, end));
            Some(end)
        });
        end.is_some_and(|end| text[end..].iter().eq(&self.end))
    }
}
