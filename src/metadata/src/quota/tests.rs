use super::*;

const WINDOWS: Windows = Windows { samples: 11, window_ms: 1_000 };

/// `kafka.txt` was printed by a program that drives Kafka's `Sensor`, `Rate`, `TokenBucket` and `QuotaUtils`.
#[test]
fn rates_and_buckets_are_kafkas_to_the_last_bit() {
    let mut events = 0;
    let mut lines = include_str!("kafka.txt").lines().filter(|line| !line.starts_with('#')).peekable();
    while let Some(head) = lines.next() {
        let words: Vec<&str> = head.split(' ').collect();
        let windows = Windows { samples: words[1].parse().unwrap(), window_ms: words[2].parse().unwrap() };
        let limit: f64 = words[3].parse().unwrap();
        let (mut rate, mut bucket) = (Rate::default(), TokenBucket::default());
        while let Some(line) = lines.next_if(|line| line.as_bytes()[0].is_ascii_digit()) {
            let words: Vec<&str> = line.split(' ').collect();
            let (now_ms, value): (u64, f64) = (words[0].parse().unwrap(), words[1].parse().unwrap());
            let (throttle_ms, measure) = if head.starts_with("rate") {
                rate.record(value, now_ms, windows);
                (rate.throttle_ms(limit, now_ms, windows), rate.measure(now_ms, windows))
            } else {
                bucket.record(value, limit, now_ms, windows);
                let throttle_ms = bucket.throttle_ms(limit, now_ms, windows).unwrap_or(0);
                (throttle_ms, bucket.measure(limit, now_ms, windows))
            };
            assert_eq!(throttle_ms.to_string(), words[2], "{head}: {line}");
            assert_eq!(format!("{:x}", measure.to_bits()), words[3], "{head}: {line}");
            events += 1;
        }
    }
    assert_eq!(events, 2 * 5 * 3 * 60);
}

fn of(user: Option<&str>, client: Option<&str>) -> (Entity, Entity) {
    let entity = |name: Option<&str>| match name {
        None => Entity::Any,
        Some("*") => Entity::Default,
        Some(name) => Entity::name(name),
    };
    (entity(user), entity(client))
}

fn with(kind: Kind, limits: &[((Entity, Entity), f64)]) -> ClientQuotas {
    let mut quotas = ClientQuotas::new(kind, WINDOWS);
    quotas.set_limits(limits.iter().cloned().collect());
    quotas
}

#[test]
fn the_most_specific_quota_holds() {
    // From the most to the least specific, as Kafka documents it.
    let all = [
        (of(Some("u"), Some("c")), 1.0),
        (of(Some("u"), Some("*")), 2.0),
        (of(Some("u"), None), 3.0),
        (of(Some("*"), Some("c")), 4.0),
        (of(Some("*"), Some("*")), 5.0),
        (of(Some("*"), None), 6.0),
        (of(None, Some("c")), 7.0),
        (of(None, Some("*")), 8.0),
    ];
    for from in 0..all.len() {
        let quotas = with(Kind::Bandwidth, &all[from..]);
        assert_eq!(quotas.limit("u", Some("c")), Some(all[from].1));
    }
    let quotas = with(Kind::Bandwidth, &all);
    assert_eq!(quotas.limit("u", Some("d")), Some(2.0));
    assert_eq!(quotas.limit("v", Some("c")), Some(4.0));
    assert_eq!(quotas.limit("v", Some("d")), Some(5.0));
    assert_eq!(with(Kind::Bandwidth, &all[..1]).limit("u", Some("d")), None);
    assert_eq!(with(Kind::Bandwidth, &all[6..]).limit("u", None), None, "no client id, no quota for it");
    assert_eq!(with(Kind::Bandwidth, &[]).limit("u", Some("c")), None);
}

#[test]
fn clients_of_a_user_share_its_quota_and_others_have_their_own() {
    let mut shared = with(Kind::Bandwidth, &[(of(Some("*"), None), 100.0)]);
    assert_eq!(shared.record("u", Some("a"), 1_000.0, 0), 0, "ten seconds of quota are not throttled");
    assert_eq!(shared.record("u", Some("b"), 100.0, 0), 1_000);
    assert_eq!(shared.record("v", Some("b"), 100.0, 0), 0);
    let mut own = with(Kind::Bandwidth, &[(of(None, Some("*")), 100.0)]);
    assert_eq!(own.record("u", Some("a"), 1_100.0, 0), 1_000);
    assert_eq!(own.record("u", Some("b"), 100.0, 0), 0);
    assert_eq!(own.record("v", Some("a"), 0.0, 0), 1_000, "a client id quota is shared by all users");
    own.unrecord("u", Some("a"), 1_100.0, 0);
    assert_eq!(own.record("u", Some("a"), 0.0, 0), 0);
}

#[test]
fn a_changed_limit_applies_to_recorded_usage() {
    let mut quotas = with(Kind::Bandwidth, &[(of(None, Some("a")), 1_000.0)]);
    assert_eq!(quotas.record("u", Some("a"), 2_000.0, 0), 0);
    quotas.set_limits([(of(None, Some("a")), 100.0)].into());
    assert_eq!(quotas.record("u", Some("a"), 0.0, 0), 10_000);
    assert_eq!(quotas.max_in_window("u", Some("a")), 1_000.0);
    quotas.set_limits(BTreeMap::new());
    assert_eq!(quotas.record("u", Some("a"), 1e12, 0), 0);
    assert_eq!(quotas.max_in_window("u", Some("a")), f64::MAX);
}

#[test]
fn request_quota_throttling_is_limited_to_one_window() {
    let mut quotas = with(Kind::Request, &[(of(None, Some("a")), 1.0)]);
    assert_eq!(quotas.record("u", Some("a"), 10_000.0, 0), 1_000);
}

#[test]
fn mutations_are_rejected_while_the_token_balance_is_negative() {
    let mut quotas = with(Kind::ControllerMutation, &[(of(Some("u"), None), 2.0)]);
    // The bucket holds 22 tokens. A mutation is accepted while the balance is not negative, however far it overdraws.
    assert_eq!(quotas.record("u", Some("a"), 30.0, 0), 0);
    assert_eq!(quotas.record("u", Some("a"), 1.0, 0), 4_000);
    assert_eq!(quotas.record("u", Some("a"), 1.0, 3_000), 1_000, "the rejected mutation was not counted");
    assert_eq!(quotas.record_permissively("u", Some("a"), 2.0, 3_000), 2_000, "permissive usage is always counted");
    assert_eq!(quotas.record("u", Some("a"), 1.0, 5_000), 0);
}

#[test]
fn sensors_are_bounded_and_only_idle_ones_are_evicted() {
    let mut quotas = with(Kind::Bandwidth, &[(of(None, Some("*")), 100.0)]);
    for i in 0..3 * SENSORS_MAX as u64 {
        quotas.record("u", Some(&format!("client-{i}")), 1_100.0, i / 100);
        assert!(quotas.sensors.len() <= SENSORS_MAX);
    }
    let last = 3 * SENSORS_MAX as u64 - 1;
    assert!(quotas.record("u", Some(&format!("client-{last}")), 0.0, last / 100) > 0);
    let long = "x".repeat(32_000);
    for i in 0..2_000 {
        quotas.record("u", Some(&format!("{long}{i}")), 1.0, 10_000);
        assert!(quotas.name_bytes <= NAME_BYTES_MAX + 33_000);
    }
    let names: usize = quotas.sensors.keys().map(size_of_names).sum();
    assert_eq!(names, quotas.name_bytes);
    // By now all sensors have been idle for more than the eleven windows.
    quotas.record("u", Some("later"), 1.0, 100_000);
    quotas.evict_sensors(200_000);
    assert!(quotas.sensors.len() <= SENSORS_MAX);
}

#[test]
fn a_clone_keeps_the_usage_and_counts_separately() {
    let mut quotas = ClientQuotas::new(Kind::Bandwidth, WINDOWS);
    quotas.set_limits([(of(Some("alice"), None), 100.0)].into());
    let throttle_ms = quotas.record("alice", Some("app"), 2_000.0, 0);
    assert!(quotas.clone().record("alice", Some("app"), 100.0, 0) > throttle_ms);
    assert_eq!(quotas.record("alice", Some("app"), 0.0, 0), throttle_ms);
}
