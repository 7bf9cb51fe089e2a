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
fn the_lenient_policy_relaxes_only_the_rules_for_open_and_closed_objects() {
    let (mut allowed, mut kept) = (0, 0);
    for [first, second, forth, back] in cases() {
        for (writer, reader, strict) in [(first, second, forth), (second, first, back)] {
            let found = schema(reader).lenient_differences(&schema(writer), &mut Work::default()).unwrap();
            let may_relax = |rule: &str| {
                let rules = ["-", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"];
                rules.contains(&rule) || rule == "ADDITIONAL_PROPERTIES_REMOVED"
            };
            // These depend on whether the writer is open. The next test has them.
            if strict.contains("ADDITIONAL_PROPERTIES_NARROWED") || reader.contains("unevaluatedProperties") {
                continue;
            }
            let causes = strict.trim_start_matches("COMBINED_TYPE_SUBSCHEMAS_CHANGED ");
            assert_eq!(found.is_empty(), causes.split(' ').all(may_relax), "{reader} reads {writer}: {found:?}");
            allowed += usize::from(found.is_empty() && strict != "-");
            kept += usize::from(!found.is_empty());
        }
    }
    assert!(allowed > 5 && kept > 10);
}

#[test]
fn the_lenient_policy_still_compares_types() {
    let (strings, numbers) = ("{'type':'string'}", "{'type':'number'}");
    let map = |values: &str| format!("{{'additionalProperties':{values}}}");
    let named = |value: &str| format!("{{'additionalProperties':{strings},'properties':{{'a':{value}}}}}");
    let unevaluated =
        |rest: &str| format!("{{@2020,'anyOf':[{{'properties':{{'a':{{}}}}}},{{}}],'unevaluatedProperties':{rest}}}");
    for (writer, reader, is_allowed) in [
        (map("true"), map(strings), true),
        (map(strings), map("false"), true),
        (map(strings), map(numbers), false),
        (map(strings), named(strings), true),
        (map(strings), named(numbers), false),
        (named(numbers), map(strings), false),
        (unevaluated(strings), unevaluated("false"), true),
        (unevaluated(strings), unevaluated(numbers), false),
        (format!("{{'items':[{strings}]}}"), format!("{{'items':[{strings},{numbers}]}}"), false),
    ] {
        let found = schema(&reader).lenient_differences(&schema(&writer), &mut Work::default()).unwrap();
        assert_eq!(found.is_empty(), is_allowed, "{reader} reads {writer}: {found:?}");
    }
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
