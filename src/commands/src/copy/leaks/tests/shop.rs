//! Counts false alarms and misses in the generated records of a shop.

use super::*;
use ottla_base::rng::Rng;
use ottla_seed_runner::Seeds;

const COUNTRIES: &str = "Germany|United States|United Kingdom|South Africa|New Zealand|unknown|FR";
const STATUSES: &str = "ACTIVE|Pending Review|payment_failed|Level 2 Support";
const FIRST_NAMES: &str = "Anna|José|Wei|Charlotte|Mohammed|Zoë|Olga|Mark|June|Priya";
/// One record with a value of these fields must be found.
const DISTINCTIVE: [&str; 8] = ["email", "name", "street", "phone", "card", "iban", "uuid", "ip"];
/// These must be found if another field repeats them throughout.
const AMBIGUOUS: [&str; 2] = ["surname", "account"];
/// Unrelated records often have the same values in these.
const SHARED: [&str; 8] = ["id", "sparse_id", "country", "tier", "zip", "born", "created", "balance"];

#[test]
fn every_planted_leak_is_found_and_nothing_else() {
    Seeds::at_least(6).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let count = [20, 200, 1_000][seed as usize % 3];
        let customers = Vec::from_iter((0..count).map(|index| customer(rng, index, count)));
        let mut originals = Originals::default();
        for (field, value) in customers.iter().flat_map(|it| it.as_object().unwrap()) {
            add(&mut originals, field, value.as_str().unwrap(), "x");
        }
        let mut orders = Vec::from_iter((0..count).map(|index| unrelated_order(rng, index, count)));
        for field in DISTINCTIVE {
            let index = rng.below(count) as usize;
            let value = customers[index][field].as_str().unwrap();
            let forms =
                [value.to_uppercase(), format!("Sent to {value}."), format!("INSERT INTO t VALUES ('{value}')")];
            orders[index]["leak"][field] = forms[rng.below(3) as usize].as_str().into();
        }
        for (order, customer) in orders.iter_mut().zip(&customers) {
            AMBIGUOUS.iter().for_each(|field| order["leak"][field] = customer[field].clone());
        }
        let found = scanned(&originals, orders.into_iter().map(record));
        let mut planted = Vec::from_iter(DISTINCTIVE.iter().chain(&AMBIGUOUS).map(|field| format!("leak.{field}")));
        planted.sort();
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.field.path.join("."))), planted);
        Ok(())
    });
}

fn customer(rng: &mut Rng, index: u64, count: u64) -> Value {
    let (first, last) = (pick(rng, FIRST_NAMES), surname(rng));
    let groups = [8, 4, 4, 4, 12].map(|digits| format!("{:016x}", rng.next_u64())[..digits].to_owned());
    json!({
        "email": format!("{first}.{last}{}@mail.test", rng.below(100)).to_lowercase(),
        "name": format!("{first} {last}"),
        "street": format!("{} {} Road", 1 + rng.below(200), surname(rng)),
        "phone": format!("+49 151 {:08}", rng.below(100_000_000)),
        "card": format!("4{:015}", rng.below(10u64.pow(15))),
        "iban": format!("DE{:020}", rng.next_u64()),
        "uuid": groups.join("-"),
        "ip": std::net::Ipv4Addr::from_bits(rng.next_u64() as u32).to_string(),
        "surname": last,
        "account": (100_000_000 + rng.below(900_000_000)).to_string(),
        "id": (10_000_001 + index).to_string(),
        "sparse_id": (500_000_000 + rng.below(20 * count)).to_string(),
        "country": pick(rng, COUNTRIES),
        "tier": pick(rng, STATUSES),
        "zip": (10_000 + rng.below(500)).to_string(),
        "born": format!("{}-0{}-1{}", 1980 + rng.below(9), 1 + rng.below(9), rng.below(9)),
        "created": (1_772_366_400_000 + 977 * index).to_string(),
        "balance": format!("{}.99", rng.below(2_000)),
        "remark": if rng.one_in(3) { pick(rng, "Not Provided|thank you|n/a").to_owned() } else { format!("ask for {last}") },
    })
}

fn unrelated_order(rng: &mut Rng, index: u64, count: u64) -> Value {
    let other = customer(rng, index, count);
    let fields = SHARED.iter().chain(&["uuid", "account", "iban"]);
    let mut order = Value::from_iter(fields.map(|field| (*field, other[field].clone())));
    order["town"] = surname(rng).into();
    order["remark"] = pick(rng, "Not Provided|thank you|n/a").into();
    order["text"] = format!("Order {} left {} for {}, thank you", other["id"], surname(rng), other["country"]).into();
    order["blob"] = STANDARD.encode(rng.next_u64().to_be_bytes().repeat(3)).into();
    order
}

fn surname(rng: &mut Rng) -> String {
    let syllables = "an|ber|ton|ley|son|ing|ham|ford|ov|ez|ski|man|er|li|ra|do|win|ash|el|by";
    [pick(rng, "Al|Br|Ch|Dun|Fer|Gar|Hol|Kim|Mül|Nov|Pat|Ros|Sat|Wal"), pick(rng, syllables), pick(rng, syllables)]
        .concat()
}

fn pick(rng: &mut Rng, choices: &'static str) -> &'static str {
    choices.split('|').nth(rng.below(choices.split('|').count() as u64) as usize).unwrap()
}
