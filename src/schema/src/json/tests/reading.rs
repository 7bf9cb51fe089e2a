//! Parsing, the stored form, and references.

use super::super::resolve::join;
use super::{json, parse, rules, schema};
use crate::Language;

#[test]
fn the_stored_form_has_no_spaces_and_keeps_the_order_and_all_digits() {
    let read = schema(
        "{ 'z': [1.50, -0, 1e3, 1e-07, 0.000001, 12345678901234567890123, 0.10000000000000000001],\n'a': {'y': '\\u00e9\\/\\u001f\\n', 'x': null} }",
    );
    let numbers = "[1.50,0,1E+3,1E-7,0.000001,12345678901234567890123,0.10000000000000000001]";
    assert_eq!(read.stored(false), json(&format!("{{'z':{numbers},'a':{{'y':'é/\\u001F\\n','x':null}}}}")));
    assert_eq!(read.stored(true), json(&format!("{{'a':{{'x':null,'y':'é/\\u001F\\n'}},'z':{numbers}}}")));
}

#[test]
fn an_invalid_schema_is_rejected_with_its_location() {
    for (text, expected) in [
        ("", "the schema is not JSON: expected a value at line 1, column 1"),
        ("{\n'é':1,}", "expected a name in double quotes at line 2, column 7"),
        ("true {}", "expected the end"),
        ("{'a':01}", "expected ',' or '}'"),
        ("{'a':1.}", "expected a digit"),
        ("{'a':'\\x'}", "wrong escapes"),
        ("{'a':1e9999999999}", "too large an exponent"),
        ("'string'", "at #: \"string\" is not a schema"),
        (
            "{'properties':{'a':{'type':'record'}}}",
            "at #/properties/a: `type` is \"record\", and must be one of object,",
        ),
        ("{'properties':{'a':'string'}}", "at #/properties/a: \"string\" is not a schema"),
        ("{'items':[{'required':true}]}", "at #/items/0: `required` is true, and must be an array of names"),
        ("{'definitions':{'a':{'minLength':-1}}}", "at #/definitions/a: `minLength` is -1"),
        ("{'multipleOf':0}", "a number above 0"),
        ("{'anyOf':[]}", "at least one schema"),
        ("{'pattern':'(a'}", "must be a regular expression"),
        ("{'patternProperties':{'[a':{}}}", "which is not a regular expression"),
        ("{@2020,'items':[{}]}", "`prefixItems`"),
        ("{@2020,'exclusiveMinimum':true}", "must be a number"),
        ("{@4,'exclusiveMinimum':1}", "must be true or false"),
        (
            "{'not':{'$ref':'#/definitions/a'}}",
            "at #/not: `$ref` is '#/definitions/a', which is neither in the schema nor",
        ),
        ("{'$ref':'https://example.com/a.json'}", "nothing is fetched"),
        ("{'$ref':'#/title','title':'t'}", "at #/title: \"t\" is not a schema"),
        ("{'anyOf':[{'$ref':'#'}]}", "leads back to it"),
    ] {
        let why = parse(text, &[]).unwrap_err();
        assert!(why.contains(expected), "{text}: {why}");
    }
    assert!(parse("{}", &[("a.json", "{'type':1}")]).unwrap_err().starts_with("at a.json#: `type` is 1"));
}

#[test]
fn property_names_and_values_are_not_keywords() {
    let read = schema("{'properties':{'$ref':{},'type':{}},'default':{'$ref':'x'},'enum':[{'$id':1}],'x':{'type':1}}");
    assert_eq!(rules(&read, &read), "");
}

#[test]
fn every_form_of_reference_resolves() {
    let target = "{'type':'string'}";
    let cases: &[(&str, &[(&str, &str)])] = &[
        ("{'$ref':'#/a%20b/~0/1','a b':{'~':[0,{'type':'string'}]}}", &[]),
        ("{'$ref':'#a','definitions':{'x':{'$id':'#a','type':'string'}}}", &[]),
        ("{@4,'$ref':'#a','definitions':{'x':{'id':'#a','type':'string'}}}", &[]),
        ("{@2020,'$ref':'#a','$defs':{'x':{'$anchor':'a','type':'string'}}}", &[]),
        (
            "{'$id':'http://h/a/b','$ref':'../c#/x','$defs':{'c':{'$id':'/c','x':{'$ref':'#/y'},'y':{'type':'string'}}},'y':{}}",
            &[],
        ),
        ("{'allOf':[{'$id':'/a','allOf':[{'$ref':'#/y'}]}],'y':{'type':'string'}}", &[]),
        ("{'$ref':'a.json'}", &[("a.json", target)]),
        ("{'$ref':'./a.json#'}", &[("a.json", target)]),
        ("{'$id':'http://h/a/b','$ref':'c'}", &[("http://h/a/c", target)]),
        ("{'$id':'http://h/a/b','$ref':'http://h/a/c'}", &[("c", target)]),
        ("{'$ref':'urn:c'}", &[("other", "{'$id':'urn:c','type':'string'}")]),
        ("{'$id':'urn:c','$ref':'a'}", &[("a", "{'$id':'urn:c','$ref':'#/y','y':{'type':'string'}}")]),
        ("{'$ref':'x/a#/$defs/d'}", &[("b", target), ("x/a", "{'$defs':{'d':{'$ref':'b'}}}")]),
    ];
    for (text, references) in cases {
        let read = parse(text, references).unwrap_or_else(|why| panic!("{text}: {why}"));
        assert_eq!(rules(&read, &schema(target)) + &rules(&schema(target), &read), "", "{text}");
    }
}

#[test]
fn a_change_in_a_reference_is_found_there() {
    let with = |other| parse("{'items':{'$ref':'a.json'}}", &[("a.json", other)]).unwrap();
    let found = with("{'maximum':1}").differences(&with("{'maximum':2}"), &mut Default::default()).unwrap();
    assert_eq!(found.iter().map(|difference| &difference.path[..]).collect::<Vec<_>>(), ["a.json#/maximum"]);
}

#[test]
fn addresses_are_joined_with_their_base() {
    for (base, address, expected) in [
        ("http://h/a/b", "c", "http://h/a/c"),
        ("http://h", "c", "http://h/c"),
        ("http://h/a/b", "../../c", "http://h/c"),
        ("https://h/a", "//i/c", "https://i/c"),
        ("http://h/a", "urn:x:y", "urn:x:y"),
        ("a/b", "../../c", "../c"),
    ] {
        assert_eq!(join(base, address), expected);
    }
}

#[test]
fn a_valid_json_record_is_returned_unchanged() {
    let read = schema("{'type':'string'}");
    assert_eq!(read.decode(b" {\"a\": [1e999999999999, null]}\n").unwrap(), "{\"a\": [1e999999999999, null]}");
    for (payload, expected) in
        [(&b"{\"a\":"[..], "is not JSON"), (b"\"\xff\"", "not UTF-8 at byte 1"), (&[b'['; 101], "nested")]
    {
        assert!(read.decode(payload).unwrap_err().0.contains(expected));
    }
}

#[test]
fn trailing_text_is_ignored_after_a_schema_but_not_after_a_record() {
    let read = super::schema("{'type':'object'} }");
    assert_eq!(read.stored(false), json("{'type':'object'}"));
    assert!(read.decode(b"{} }").is_err());
}
