//! Confluent's verdicts, from the table `structural.cases`.

use super::limits::{chain, joined};
use super::{parse, schema};
use crate::json::Schema;
use crate::{Difference, Invalid, Work, on_small_stack};

fn compare(reader: &Schema, writer: &Schema, is_lenient: bool) -> Result<Vec<Difference>, Invalid> {
    reader.differences_as_confluent(writer, is_lenient, &mut Work::default())
}

fn verdict(reader: &str, writer: &str) -> &'static str {
    let [strict, lenient] =
        [false, true].map(|is_lenient| compare(&schema(reader), &schema(writer), is_lenient).unwrap());
    match (strict.first(), lenient.first()) {
        (Some(first), _) if first.rule == "COMPARISON_FAILS" => "fails",
        (None, None) => "accepted",
        (Some(_), None) => "lenient",
        (Some(_), Some(_)) => "rejected",
        (None, Some(_)) => "rejected only if lenient",
    }
}

#[test]
fn each_change_gets_the_recorded_verdict() {
    let lines = include_str!("structural.cases").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines = Vec::from_iter(lines);
    assert!(lines.len() > 150);
    let mut wrong = Vec::new();
    for case in lines.chunks(3) {
        let [first, second, expected] = *case else { panic!("{case:?}") };
        let found = format!("{} {}", verdict(second, first), verdict(first, second));
        wrong.extend((found != expected).then(|| format!("{first} and {second}: {found}, not {expected}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn only_a_harmless_change_is_called_harmless() {
    let text = |reader, writer| compare(&schema(reader), &schema(writer), false).unwrap().remove(0).text;
    assert_eq!(
        text("{'type':'string','minLength':0}", "{'type':'string'}"),
        "at #/minLength, the reader has `minLength`, and the writer does not. \
         The change is harmless, but Confluent's registry rejects it"
    );
    assert!(!text("{'type':'string','minLength':1}", "{'type':'string'}").contains("harmless"));
}

#[test]
fn a_changed_branch_is_explained() {
    let optional =
        |kind| schema(&format!("{{'oneOf':[{{'type':'null'}},{{'properties':{{'a':{{'type':'{kind}'}}}}}}]}}"));
    let found = compare(&optional("integer"), &optional("number"), false).unwrap();
    let places = Vec::from_iter(found.iter().map(|it| (it.rule, it.path.as_str())));
    assert_eq!(places, [("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "#"), ("TYPE_NARROWED", "#/oneOf/1/properties/a")]);
}

#[test]
fn a_change_in_a_referenced_schema_is_found() {
    let order = |item| parse("{'properties':{'a':{'$ref':'item.json'}}}", &[("item.json", item)]).unwrap();
    let (plain, bounded) = (order("{'type':'string'}"), order("{'type':'string','minLength':0}"));
    assert_eq!(compare(&plain, &bounded, false), Ok(Vec::new()));
    assert_eq!(compare(&bounded, &plain, false).unwrap()[0].path, "#/properties/a/minLength");
}

#[test]
fn spellings_that_confluent_cannot_parse_are_named() {
    for (text, words) in [
        ("{'properties':{'a':{'minimum':0,'exclusiveMinimum':true}}}", "at #/properties/a: for Confluent's"),
        ("{@2019,'$defs':{'a':{'items':[{}]}}}", "`prefixItems`"),
        ("{@4,'items':true}", "an object or an array"),
    ] {
        assert!(schema(text).check_as_confluent().unwrap_err().0.contains(words), "{text}");
    }
    for text in ["{@4,'minimum':0,'exclusiveMinimum':true}", "{'definitions':{'a':{'exclusiveMinimum':true}}}"] {
        assert_eq!(schema(text).check_as_confluent(), Ok(()), "{text}");
    }
}

#[test]
fn deep_and_exponential_comparisons_end_with_an_error() {
    on_small_stack(|| {
        for link in
            ["{'items':[NEXT]}", "{'properties':{'a':NEXT}}", "{'oneOf':[{'type':'null'},NEXT]}", "{'not':NEXT}"]
        {
            let with = |count| compare(&chain(count, link, "{}"), &chain(count, link, "{}"), false);
            assert_eq!(with(190), Ok(Vec::new()), "{link}");
            assert!(with(1000).unwrap_err().0.contains("nested more than 200 deep"), "{link}");
        }
        let doubling = || chain(60, "{'items':[NEXT,NEXT]}", "{}");
        let mut work = Work::default();
        work.spend(Work::STEPS_MAX as usize - 50_000).unwrap();
        assert!(doubling().differences_as_confluent(&doubling(), false, &mut work).unwrap_err().0.contains("steps"));
    });
}

#[test]
fn a_large_union_takes_linear_work() {
    let union =
        |count| schema(&format!("{{'oneOf':[{}]}}", joined(count, |index| format!("{{'const':{}}}", count - index))));
    let mut work = Work::default();
    assert_eq!(union(10_001).differences_as_confluent(&union(10_000), false, &mut work), Ok(Vec::new()));
    assert!(work.spent() < 200_000, "{}", work.spent());
}

#[test]
fn a_keyword_on_which_confluent_can_fail_leaves_a_large_union_checkable() {
    let codes = joined(3000, |index| format!("{{'const':{index}}}"));
    let order = || schema(&format!("{{'properties':{{'code':{{'oneOf':[{codes}]}},'price':{{'multipleOf':0.01}}}}}}"));
    assert_eq!(compare(&order(), &order(), false), Ok(Vec::new()));
}
