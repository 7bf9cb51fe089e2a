//! No input causes a panic, a deep stack, or memory out of proportion to its size.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::super::tokens::tokens;
use super::super::wire::{self, Raw};
use super::*;
use crate::{Referenced, Work, on_small_stack};

fn wrapped(number: i32, inside: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    wire::put(&mut bytes, number, Raw::Bytes(inside));
    bytes
}

#[test]
fn nesting_is_accepted_up_to_the_limit() {
    on_small_stack(|| {
        let nest = |open: &str, inside: &str, depth| [&open.repeat(depth), inside, &"}".repeat(depth)].concat();
        let option = format!("option (r) = {{ {} }}; map<int32, M> m = 1;", nest("r {", "", 29));
        let declared = "import 'google/protobuf/descriptor.proto'; message R { optional R r = 1; }
                        extend google.protobuf.MessageOptions { optional R r = 5000; }";
        let deepest = parsed(&format!("{declared} {}", nest("message M {", &option, 31)));
        assert_eq!(parsed(&serialized(&deepest)).identity(), deepest.identity());

        assert_rejected(&nest("message M {", "", 20_000), "recursion limit");
        assert_rejected(&format!("message M {{ {} }}", nest("optional group G = 1 {", "", 20_000)), "recursion limit");
        assert_rejected(&format!("option (a) = {{ {} }};", nest("a {", "", 20_000)), "nested more than 31");
        let messages = (0..2000).fold(Vec::new(), |inside, _| wrapped(3, &inside));
        assert_rejected(&STANDARD.encode(wrapped(4, &messages)), "nested more than 31");

        let schema = proto3("message M { map<int32, M> m = 1; }");
        let record =
            |depth| [vec![0], (1..depth).fold(Vec::new(), |inside, _| wrapped(1, &wrapped(2, &inside)))].concat();
        assert!(schema.decode(&record(100)).is_ok());
        assert!(schema.decode(&record(101)).unwrap_err().0.contains("nested more than 100"));
        assert!(schema.decode(&[&[0][..], &[0x13; 50_000]].concat()).unwrap_err().0.contains("nested more than 100"));
    });
}

#[test]
fn long_tokens_need_no_stack() {
    on_small_stack(|| {
        for filler in [" ", "\n", "a", "\\n", "* ", "é"].map(|piece| piece.repeat(50_000)) {
            let line = filler.replace('\n', "\t");
            assert!(Schema::parse(&format!("/*{filler}*/ //{line}\n option a = \"{line}\";"), &[]).is_ok());
        }
        assert!(Schema::parse(&format!("{}option a = 0.{};", " \n".repeat(50_000), "1".repeat(50_000)), &[]).is_ok());
        assert_rejected(&format!("message {} {{}}", "a".repeat(50_000)), "at most 512 bytes");
        assert_rejected(&"@".repeat(50_000), "invalid token");
    });
}

#[test]
fn input_that_would_amplify_memory_use_is_rejected() {
    assert_rejected(&" ".repeat((1 << 20) + 1), "more than 1048576 bytes");
    assert_rejected(&";".repeat(100_001), "more than 100000 declarations");
    assert_rejected(&format!("extend {}a {{}}", "a .".repeat(300)), "after `extend`");
    let ranges = format!("message M {{ extensions {}1 [a = '{}']; }}", "1,".repeat(2000), "a".repeat(2000));
    assert_rejected(&ranges, "options of the extension ranges");
    let hidden = ranges.replace("[a =", "[(c) = { b: [] }, a =");
    assert_rejected(
        &format!("option (x) = {{ a {{ extensions 1,2 [ }} }}; {hidden}"),
        "options of the extension ranges",
    );
    let many = ";".repeat(50_001);
    let references = ["a", "b"].map(|name| Referenced { name, text: &many });
    assert!(Schema::parse("", &references).unwrap_err().0.contains("references have more than 100000 declarations"));
    let fields: String = (1..2500).map(|number| format!("M f{number} = {number};")).collect();
    assert_rejected(
        &format!("syntax = 'proto3'; package {}; message M {{ {fields} }}", "p".repeat(500)),
        "stored form",
    );

    let schema = proto3(&format!("message M {{ repeated E e = 1; }} enum E {{ {} = 0; }}", "X".repeat(500)));
    assert!(schema.decode(&[vec![0], wrapped(1, &[0; 40_000])].concat()).unwrap_err().0.contains("bytes as JSON"));
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn mutated<T: Copy>(&mut self, items: &[T], spare: &[T]) -> Vec<T> {
        let mut items = items.to_vec();
        for _ in 0..=self.below(2) {
            let (at, other) = (self.below(items.len()), spare[self.below(spare.len())]);
            match self.below(5) {
                0 => _ = items.remove(at),
                1 => items.insert(at, other),
                _ => items[at] = other,
            }
        }
        items
    }
}

/// Set `OTTLA_MUTATIONS` to change the number of mutations.
#[test]
fn a_mutated_schema_is_rejected_or_stored_stably() {
    let rounds = std::env::var("OTTLA_MUTATIONS").map_or(200, |rounds| rounds.parse().unwrap());
    let (mut random, mut accepted) = (Random(1), 0);
    let bytes: Vec<u8> = (0..=255).chain(0..20).collect();
    let signs: Vec<char> = "\\\\\"'/*#.-+{}[]<>():;0179efx_é€\0\n ".chars().collect();
    let record = b"\x00\x08\x01\x12\x08abcdefgh\x1a\x06\x08\x01\x12\x02\x08\x02\x2a\x02\x20\x01\x33\x08\x01\x34";
    for text in [PROTO2, PROTO3] {
        let (original, words) = (parsed(text), tokens(text).collect::<Vec<_>>());
        let letters: Vec<char> = text.chars().collect();
        for _ in 0..rounds {
            if let Ok(json) = original.decode(&random.mutated(record, &bytes)) {
                assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok(), "{json}");
            }
            let descriptor = STANDARD.encode(random.mutated(&original.descriptor, &bytes));
            let misspelled = random.mutated(&letters, &signs).into_iter().collect();
            for mutant in [random.mutated(&words, &words).join(" "), misspelled, descriptor] {
                let Ok(schema) = Schema::parse(&mutant, &[]) else { continue };
                accepted += 1;
                let again = parsed(&schema.stored(false));
                assert_eq!((again.stored(false), again.identity()), (schema.stored(false), schema.identity()));
                assert_eq!(parsed(&schema.stored(true)).stored(true), schema.stored(true));
                assert_eq!(parsed(&serialized(&schema)).differences(&schema, &mut Work::default()), Ok(Vec::new()));
                assert!(schema.differences(&original, &mut Work::default()).is_ok());
            }
        }
    }
    assert!(accepted > rounds / 20, "only {accepted} mutants are schemas");
}
