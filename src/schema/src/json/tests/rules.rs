//! The compatibility rules, from the table `rules.cases`.

use super::{rules, schema};
use crate::{Difference, Language, Work};

pub(super) fn cases() -> Vec<[&'static str; 4]> {
    let lines: Vec<_> =
        include_str!("rules.cases").lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    lines.chunks(4).map(|case| case.try_into().unwrap()).collect()
}

#[test]
fn each_change_breaks_its_rules() {
    let mut wrong = Vec::new();
    for [first, second, forth, back] in cases() {
        for (writer, reader, expected) in
            [(first, second, forth), (second, first, back), (first, first, "-"), (second, second, "-")]
        {
            let found = rules(&schema(reader), &schema(writer));
            if found != expected.trim_start_matches('-') {
                wrong.push(format!("{reader} reads {writer}: {found}, not {expected}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_difference_names_the_place_and_the_property() {
    let order = |address: &str| {
        schema(&format!("{{'properties':{{'to':{{'$ref':'#/$defs/a~1b'}}}},'$defs':{{'a/b':{address}}}}}"))
    };
    let found = order("{'required':['zip']}").differences(&order("{}"), &mut Work::default()).unwrap();
    let path = "#/$defs/a~1b/required/zip".to_owned();
    let text = format!(
        "at {path}, the reader requires the property 'zip' and has no default for it, and the writer may leave it out"
    );
    assert_eq!(found, [Difference { rule: "REQUIRED_ATTRIBUTE_ADDED", path, text }]);
}

#[test]
fn the_lenient_policy_allows_optional_additions_and_removals_and_nothing_else() {
    let (mut allowed, mut kept) = (0, 0);
    for [first, second, forth, back] in cases() {
        for (writer, reader, strict) in [(first, second, forth), (second, first, back)] {
            let found = schema(reader).lenient_differences(&schema(writer), &mut Work::default()).unwrap();
            let is_allowed =
                strict.contains("PROPERTY_") && !strict.starts_with("REQUIRED") || strict.starts_with("ITEM_");
            assert_eq!(found.is_empty(), is_allowed || strict == "-", "{reader} reads {writer}: {found:?}");
            allowed += usize::from(is_allowed);
            kept += usize::from(!found.is_empty());
        }
    }
    assert!(allowed > 10 && kept > 10);
}

#[test]
fn a_pair_that_failed_inside_a_cycle_does_not_count_as_compatible_elsewhere() {
    let with = |kind: &str| {
        let a = format!("{{'type':'object','properties':{{'b':{{'$ref':'#/$defs/b'}},'n':{{'type':'{kind}'}}}}}}");
        let b = "{'properties':{'a':{'$ref':'#/$defs/a'}}}";
        let either = "{'anyOf':[{'$ref':'#/$defs/a'},{'type':'object'}]}";
        schema(&format!(
            "{{'properties':{{'x':{either},'y':{{'$ref':'#/$defs/b'}},'z':{either}}},'$defs':{{'a':{a},'b':{b}}}}}"
        ))
    };
    assert_eq!(rules(&with("integer"), &with("number")), "TYPE_NARROWED");
}

#[test]
fn a_decimal_of_connect_may_change_between_base64_and_a_number() {
    let decimal = |kind: &str| format!("{{'type':'{kind}','connect.type':'bytes'}}");
    let optional = |kind: &str| format!("{{'properties':{{'a':{{'oneOf':[{{'type':'null'}},{}]}}}}}}", decimal(kind));
    for (one, other) in [("string", "number"), ("number", "string")] {
        assert_eq!(rules(&schema(&decimal(one)), &schema(&decimal(other))), "");
        assert_eq!(rules(&schema(&optional(one)), &schema(&optional(other))), "");
        assert_eq!(rules(&schema(&decimal(one)), &schema(&format!("{{'type':'{other}'}}"))), "TYPE_CHANGED");
    }
    assert_eq!(rules(&schema(&decimal("object")), &schema(&decimal("string"))), "TYPE_CHANGED");
}
