//! No input causes a panic, a deep stack, or unbounded work.

use super::rules::cases;
use super::{json, parse, rules, schema};
use crate::json::Schema;
use crate::{DEPTH_MAX, Language, TEXT_BYTES_MAX, Work, on_small_stack};

pub(super) fn joined(count: usize, each: impl Fn(usize) -> String) -> String {
    (0..count).map(each).collect::<Vec<_>>().join(",")
}

/// Builds a chain of `count` definitions that ends in `last`. Each is `link`, with `NEXT` referring to the next one.
pub(super) fn chain(count: usize, link: &str, last: &str) -> Schema {
    let links = joined(count, |index| {
        format!("'{index}':{}", link.replace("NEXT", &format!("{{'$ref':'#/d/{}'}}", index + 1)))
    });
    schema(&format!("{{'$ref':'#/d/0','d':{{{links},'{count}':{last}}}}}"))
}

#[test]
fn long_chains_of_references_take_no_stack() {
    on_small_stack(|| {
        for link in [
            "NEXT",
            "{'items':NEXT}",
            "{'allOf':[NEXT,NEXT]}",
            "{'not':{'not':NEXT}}",
            "{'properties':{'a':NEXT,'b':NEXT}}",
        ] {
            let (narrow, wide) = (chain(3000, link, "{'type':'integer'}"), chain(3000, link, "{'type':'number'}"));
            assert_eq!(rules(&wide, &narrow), "", "{link}");
            assert_ne!(rules(&narrow, &wide), "", "{link}");
        }
    });
}

#[test]
fn the_deepest_schema_fits_the_stack_and_a_deeper_one_is_rejected() {
    on_small_stack(|| {
        let nested = |depth: usize| format!("{}true{}", "{'items':".repeat(depth), "}".repeat(depth));
        let deepest = schema(&nested(DEPTH_MAX));
        assert_eq!(deepest.stored(true), json(&nested(DEPTH_MAX)));
        assert_eq!(rules(&deepest, &deepest), "");
        assert!(parse(&nested(DEPTH_MAX + 1), &[]).unwrap_err().contains("nested more than 100 deep"));
    });
}

#[test]
fn oversized_input_is_rejected() {
    for (text, expected) in [
        (format!("{{'title':'{}'}}", "a".repeat(TEXT_BYTES_MAX)), "at most 1048576"),
        (format!("{{'x':[{}]}}", joined(150_000, |_| "1e-6".to_owned())), "in its stored form"),
        (format!("{{'allOf':[{}]}}", joined(100_000, |_| "{}".to_owned())), "more than 100000 subschemas"),
        (format!("{{'$id':'{}'}}", "a".repeat(3000)), "more than 2048 bytes"),
        (
            format!("{{'$id':'{}/','allOf':[{}]}}", "a".repeat(2000), joined(3000, |_| "{'$id':'b'}".to_owned())),
            "all `$id`",
        ),
    ] {
        assert!(parse(&text, &[]).unwrap_err().contains(expected), "{expected}");
    }
}

#[test]
fn large_unions_and_many_unions_stay_within_the_work_budget() {
    let union = |first: usize| {
        schema(&format!("{{'oneOf':[{}]}}", joined(2000 - first, |index| format!("{{'const':{}}}", first + index))))
    };
    assert_eq!(rules(&union(0), &union(3)), "");
    assert_eq!(rules(&union(3), &union(0)), "SUM_TYPE_NARROWED");
    let either = |index| format!("{{'anyOf':[{{'required':['a{index}']}},{{'required':['b{index}']}}]}}");
    let many = |count| schema(&format!("{{'type':'object','allOf':[{}]}}", joined(count, either)));
    assert_eq!(rules(&many(30), &many(31)), "");
    assert_ne!(rules(&many(31), &many(30)), "");
}

#[test]
fn a_comparison_stops_when_its_budget_is_spent() {
    let read = chain(100, "{'items':NEXT}", "{}");
    assert!(read.differences(&read, &mut Work(100)).unwrap_err().0.contains("steps"));
}

#[test]
fn at_most_100_differences_are_given() {
    let reader = schema(&format!("{{'required':[{}]}}", joined(300, |index| format!("'{index}'"))));
    assert_eq!(reader.differences(&schema("{}"), &mut Work::default()).unwrap().len(), 100);
}

#[test]
fn a_mutated_schema_is_rejected_or_compatible_with_itself() {
    let texts: Vec<String> = cases().iter().flat_map(|case| [json(case[0]), json(case[1])]).collect();
    let words =
        ["{}", "false", "[]", "-0.0e-0", "\"#\"", "\"é%\"", "{\"$ref\":\"#\"}", "\\", "\"", "é", "1e999999999", ""];
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut below = |end: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state % end as u64) as usize
    };
    let mut accepted = 0;
    for _ in 0..4000 {
        let (text, other) = (&texts[below(texts.len())], &texts[below(texts.len())]);
        let values: Vec<usize> = text.match_indices(':').map(|(at, _)| at + 1).chain([below(text.len())]).collect();
        let at = values[below(values.len())];
        let mutated = match (below(3), if below(2) == 0 { other } else { words[below(words.len())] }) {
            (0, piece) => format!("{}{piece}{}", &text[..at], &text[(at + below(8)).min(text.len())..]),
            (1, piece) => format!("{}{piece},\"x\":{}", &text[..at], &text[at..]),
            (_, piece) => {
                format!("{}{piece},\"{}\":{}", &text[..at], ["not", "items", "if", "then"][below(4)], &text[at..])
            }
        };
        let Ok(read) = Schema::parse(&mutated, &[]) else { continue };
        accepted += 1;
        // Trailing text is allowed after a schema, but not after a record.
        assert!(read.decode(mutated.as_bytes()).ok().is_none_or(|decoded| decoded == mutated), "{mutated}");
        assert_eq!(read.decode(read.stored(false).as_bytes()).unwrap(), read.stored(false));
        for normalizes in [false, true] {
            let again = Schema::parse(&read.stored(normalizes), &[]).unwrap();
            assert_eq!(again.stored(normalizes), read.stored(normalizes));
            assert_eq!(rules(&again, &read), "", "{mutated}");
        }
        assert!(read.differences(&Schema::parse(text, &[]).unwrap(), &mut Work::default()).is_ok(), "{mutated}");
    }
    assert!(accepted > 400, "{accepted}");
}
