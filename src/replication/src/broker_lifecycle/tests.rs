//! A controller that answers as a test says, and time that goes on when it does.

use super::*;
use ottla_metadata::MetadataLoader;
use ottla_metadata::features::{METADATA_VERSION, MetadataVersion};
use ottla_record::generated::metadata::{FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord};

const LIMITS: Limits = Limits { registration_ms: 1_000, heartbeat_ms: 200, session_ms: 900 };
const ME: i32 = 1;
/// Of the registration.
const EPOCH: i64 = 40;

struct Life {
    broker: BrokerLifecycle,
    now: Now,
    version: MetadataVersion,
    /// Another broker that is about to stop.
    leaving: Option<i32>,
}

impl Life {
    fn new() -> Life {
        let mut broker = BrokerLifecycle::new(ME, LIMITS);
        let now = Now::default().plus_ms(5_000);
        assert_eq!((broker.phase(), broker.next(now)), (Phase::NotRunning, Step::Nothing));
        broker.start(now);
        Life { broker, now, version: MetadataVersion::LATEST_PRODUCTION, leaving: None }
    }

    /// One in service.
    fn running() -> Life {
        let mut life = Life::new();
        life.register(EPOCH);
        life.apply(EPOCH, false);
        life.unfence(EPOCH + 1);
        life.apply(EPOCH + 1, false);
        assert_eq!(life.broker.phase(), Phase::Running);
        life
    }

    /// What is asked, after how long.
    fn ask(&mut self) -> (u64, u64, Question, u64) {
        let begun_ms = self.now.mono_ms;
        loop {
            match self.broker.next(self.now) {
                Step::Ask { number, question, within_ms } => {
                    return (self.now.mono_ms - begun_ms, number, question, within_ms);
                }
                Step::Wait { ms } => self.now = self.now.plus_ms(ms),
                Step::Nothing => panic!("it is over: {:?}", self.broker.end()),
            }
        }
    }

    /// After how long a heartbeat comes.
    fn heartbeat(&mut self) -> (u64, u64, BrokerHeartbeat) {
        match self.ask() {
            (after_ms, number, Question::Heartbeat(heartbeat), _) => (after_ms, number, heartbeat),
            other => panic!("{other:?}"),
        }
    }

    fn answer(&mut self, number: u64, result: Result<Response, KafkaError>, offset: i64) {
        self.broker.answered(number, result.map_err(ApiError::bare), offset, self.now);
    }

    fn register(&mut self, epoch: i64) {
        let (_, number, question, _) = self.ask();
        assert_eq!(question, Question::Register);
        self.answer(number, Ok(Response::BrokerRegistered { broker_epoch: epoch }), epoch);
    }

    /// Has the next heartbeat answered; returns after how long it came.
    fn reply(&mut self, result: Result<BrokerHeartbeatReply, KafkaError>) -> u64 {
        let (after_ms, number, _) = self.heartbeat();
        self.answer(number, result.map(Response::BrokerHeartbeat), EPOCH);
        after_ms
    }

    fn unfence(&mut self, offset: i64) {
        let (after_ms, number, heartbeat) = self.heartbeat();
        assert_eq!((after_ms, heartbeat.want_fence), (0, false));
        self.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), offset);
    }

    fn apply(&mut self, offset: i64, has_unreported_losses: bool) {
        let mut loader = MetadataLoader::default();
        let level = FeatureLevelRecord { name: METADATA_VERSION.into(), feature_level: self.version.0 };
        loader.replay(&MetadataRecord::FeatureLevel(level), 0, 1, 0).unwrap();
        for broker_id in [ME].into_iter().chain(self.leaving) {
            let in_controlled_shutdown = self.leaving == Some(broker_id);
            let broker = RegisterBrokerRecord { broker_id, in_controlled_shutdown, ..RegisterBrokerRecord::default() };
            loader.replay(&MetadataRecord::RegisterBroker(broker), 1, 1, 0).unwrap();
        }
        loader.advance(offset, 1, 0);
        self.broker.applied(loader.image(), has_unreported_losses);
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
    }

    fn phase(&self) -> Phase {
        self.broker.phase()
    }
}

const FENCED: BrokerHeartbeatReply = BrokerHeartbeatReply {
    is_caught_up: true,
    is_fenced: true,
    in_controlled_shutdown: false,
    should_shut_down: false,
    compares_logs: true,
};
const IN_SERVICE: BrokerHeartbeatReply = BrokerHeartbeatReply { is_fenced: false, ..FENCED };
const LEAVING: BrokerHeartbeatReply = BrokerHeartbeatReply { in_controlled_shutdown: true, ..IN_SERVICE };
const MAY_GO: BrokerHeartbeatReply = BrokerHeartbeatReply { should_shut_down: true, ..FENCED };

#[test]
fn a_broker_serves_when_it_has_applied_that_it_may_and_nothing_is_waited_for_on_the_way() {
    let mut life = Life::new();
    let (after_ms, number, question, within_ms) = life.ask();
    assert_eq!((after_ms, question, within_ms), (0, Question::Register, LIMITS.registration_ms));
    life.answer(number, Ok(Response::BrokerRegistered { broker_epoch: EPOCH }), EPOCH);
    assert_eq!((life.phase(), life.broker.epoch()), (Phase::Starting, EPOCH));
    life.apply(EPOCH - 1, false);
    assert_eq!(life.phase(), Phase::Starting);
    life.apply(EPOCH, false);
    assert_eq!(life.phase(), Phase::Recovery);
    let (after_ms, number, heartbeat) = life.heartbeat();
    assert_eq!((after_ms, heartbeat.broker_epoch, heartbeat.current_metadata_offset), (0, EPOCH, EPOCH));
    assert!(!heartbeat.want_fence && !heartbeat.want_shut_down);
    // This node may have applied it before the answer is here.
    life.apply(EPOCH + 2, false);
    life.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH + 3);
    assert_eq!(life.phase(), Phase::Recovery);
    life.apply(EPOCH + 3, false);
    assert_eq!(life.phase(), Phase::Running);
    assert_eq!(life.heartbeat().0, LIMITS.heartbeat_ms, "once is enough");
}

#[test]
fn a_registration_that_a_former_life_is_in_the_way_of_is_tried_until_its_time_is_over() {
    let mut life = Life::new();
    let begun_ms = life.now.mono_ms;
    for turn in 0..10 {
        let (after_ms, number, question, within_ms) = life.ask();
        assert_eq!((question, after_ms), (Question::Register, if turn == 0 { 0 } else { REGISTER_AGAIN_MS }));
        assert_eq!(life.now.mono_ms + within_ms, begun_ms + LIMITS.registration_ms);
        life.answer(number, Err(KafkaError::DuplicateBrokerRegistration), -1);
    }
    let refused = |error| Some(End::Refused(ApiError::bare(error)));
    assert_eq!(life.broker.end().cloned(), refused(KafkaError::DuplicateBrokerRegistration));
    assert_eq!((life.phase(), life.broker.next(life.now)), (Phase::ShuttingDown, Step::Nothing));
    for error in [KafkaError::InconsistentClusterId, KafkaError::RequestTimedOut] {
        let mut life = Life::new();
        let (_, number, ..) = life.ask();
        match error {
            // Nobody answers.
            KafkaError::RequestTimedOut => {
                life.pass(LIMITS.registration_ms);
                assert_eq!(life.broker.next(life.now), Step::Nothing);
            }
            error => life.answer(number, Err(error), -1),
        }
        assert_eq!(life.broker.end().cloned(), refused(error), "it will not become better");
    }
}

#[test]
fn nobody_is_unfenced_before_the_controller_knows_which_logs_were_made_anew() {
    let mut life = Life::new();
    life.register(EPOCH);
    life.apply(EPOCH, true);
    let (_, number, heartbeat) = life.heartbeat();
    assert!(heartbeat.want_fence);
    life.broker.recreated_logs_reported();
    assert_eq!(life.phase(), Phase::Recovery);
    life.answer(number, Ok(Response::BrokerHeartbeat(FENCED)), EPOCH);
    life.unfence(EPOCH);
    assert_eq!(life.phase(), Phase::Running);
    // What is made anew later is known not to be there.
    life.apply(EPOCH + 1, true);
    assert!(!life.heartbeat().2.want_fence);

    let mut life = Life::new();
    life.version = MetadataVersion(16);
    life.register(EPOCH);
    life.apply(EPOCH, true);
    assert_eq!(life.phase(), Phase::Recovery, "the controller does not want to know of directories");
}

#[test]
fn a_broker_that_loads_its_logs_for_long_says_that_it_lives_and_loses_no_time_afterwards() {
    let mut life = Life::new();
    life.register(EPOCH);
    let pauses: Vec<u64> = (0..7).map(|_| life.reply(Ok(FENCED))).collect();
    assert_eq!(pauses, [10, 20, 40, 80, 160, 200, 200]);
    life.apply(EPOCH, false);
    life.unfence(EPOCH);
}

#[test]
fn a_registration_of_a_former_life_that_comes_late_is_answered_by_another_one() {
    let mut life = Life::new();
    life.register(EPOCH);
    // What it says of this broker is not of this life: nothing can be applied.
    assert_eq!(life.reply(Err(KafkaError::StaleBrokerEpoch)), RETRY_MS);
    life.register(EPOCH + 2);
    life.apply(EPOCH + 2, false);
    life.unfence(EPOCH + 3);
    life.apply(EPOCH + 3, false);
    assert_eq!(life.phase(), Phase::Running);
    life.reply(Err(KafkaError::StaleBrokerEpoch));
    let (after_ms, number, question, _) = life.ask();
    assert_eq!((after_ms, question), (0, Question::Register));
    // It goes on serving, and tries again when it is refused again.
    life.answer(number, Err(KafkaError::DuplicateBrokerRegistration), -1);
    assert_eq!((life.phase(), life.reply(Err(KafkaError::StaleBrokerEpoch))), (Phase::Running, LIMITS.heartbeat_ms));
    life.register(EPOCH + 9);
    life.pass(1);
    life.apply(EPOCH + 9, false);
    let (after_ms, number, heartbeat) = life.heartbeat();
    assert_eq!((after_ms, heartbeat.broker_epoch), (0, EPOCH + 9), "it is fenced until then");
    life.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH + 9);
    // Later somebody wants it so.
    life.pass(STALE_REQUEST_MS_MAX);
    life.reply(Err(KafkaError::StaleBrokerEpoch));
    assert_eq!(life.heartbeat().0, LIMITS.heartbeat_ms);
}

#[test]
fn news_are_told_at_once_also_those_that_come_while_the_controller_is_asked() {
    let mut life = Life::running();
    assert_eq!(life.reply(Ok(IN_SERVICE)), LIMITS.heartbeat_ms);
    let failed = Directories { offline: vec![Uuid::from_u128(7)], ..Directories::default() };
    life.broker.directories_are(failed.clone());
    let (after_ms, number, heartbeat) = life.heartbeat();
    assert_eq!((after_ms, heartbeat.offline_log_dirs), (0, failed.offline.clone()));
    let full = Directories { full: vec![Uuid::from_u128(8)], ..failed };
    life.broker.directories_are(full.clone());
    assert!(matches!(life.broker.next(life.now), Step::Wait { .. }), "one question at a time");
    life.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    let (after_ms, number, heartbeat) = life.heartbeat();
    assert_eq!((after_ms, heartbeat.full_log_dirs), (0, full.full.clone()));
    life.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    life.broker.directories_are(full);
    assert_eq!(life.reply(Ok(IN_SERVICE)), LIMITS.heartbeat_ms, "as before");
    // It waits until everybody knows who leads instead.
    life.leaving = Some(2);
    life.apply(EPOCH + 5, false);
    let (after_ms, _, heartbeat) = life.heartbeat();
    assert_eq!((after_ms, heartbeat.current_metadata_offset), (0, EPOCH + 5));
}

#[test]
fn a_broker_that_is_not_heard_goes_on_asking_and_knows_when_its_session_has_ended() {
    let mut life = Life::running();
    life.reply(Ok(IN_SERVICE));
    let (_, late, _) = life.heartbeat();
    let heard_ms = life.now.mono_ms - LIMITS.heartbeat_ms;
    let (after_ms, number, _) = life.heartbeat();
    assert_eq!(after_ms, LIMITS.heartbeat_ms + RETRY_MS, "nobody has answered for that long");
    life.answer(late, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    let ends_ms = heard_ms + LIMITS.session_ms;
    let at = |mono_ms| Now { mono_ms, wall_ms: 0, ahead_ms: 0 };
    assert!(!life.broker.is_cut_off(at(ends_ms)) && life.broker.is_cut_off(at(ends_ms + 1)), "that was given up");
    life.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    assert!(!life.broker.is_cut_off(at(ends_ms + 1)));
    assert!(!BrokerLifecycle::new(ME, LIMITS).is_cut_off(at(u64::MAX)), "it has no session");
}

#[test]
fn a_broker_that_is_to_stop_serves_until_it_is_let_go() {
    let mut life = Life::running();
    life.broker.stop(life.now);
    for turn in 0..3 {
        let (after_ms, number, heartbeat) = life.heartbeat();
        assert_eq!(after_ms, if turn == 0 { 0 } else { HANDOVER_INTERVAL_MS });
        assert!(heartbeat.want_shut_down && !heartbeat.want_fence);
        assert_eq!(life.phase(), Phase::PendingControlledShutdown);
        life.answer(number, Ok(Response::BrokerHeartbeat(LEAVING)), EPOCH);
    }
    life.reply(Ok(MAY_GO));
    assert_eq!((life.phase(), life.broker.end()), (Phase::ShuttingDown, Some(&End::HandedOver)));

    let mut life = Life::running();
    life.broker.stop(life.now);
    let begun_ms = life.now.mono_ms;
    while life.broker.end().is_none() {
        life.reply(Ok(LEAVING));
    }
    assert_eq!(life.broker.end(), Some(&End::NotTakenOver));
    assert!((HANDOVER_MS_MAX..HANDOVER_MS_MAX + 10).contains(&(life.now.mono_ms - begun_ms)));

    let mut life = Life::running();
    life.broker.stop(life.now);
    life.reply(Err(KafkaError::StaleBrokerEpoch));
    assert_eq!(life.broker.end(), Some(&End::Refused(ApiError::bare(KafkaError::StaleBrokerEpoch))));
}

#[test]
fn a_refusal_that_may_pass_does_not_end_a_start() {
    for error in [KafkaError::ClusterAuthorizationFailed, KafkaError::UnknownServerError] {
        let mut life = Life::new();
        let (_, number, ..) = life.ask();
        life.answer(number, Err(error), -1);
        let (after_ms, _, question, _) = life.ask();
        assert_eq!((question, after_ms), (Question::Register, REGISTER_AGAIN_MS));
    }
}

#[test]
fn a_heartbeat_that_is_under_way_is_waited_for_before_a_broker_asks_to_leave() {
    for is_answered in [true, false] {
        let mut life = Life::running();
        let (_, number, _) = life.heartbeat();
        life.broker.stop(life.now);
        assert!(matches!(life.broker.next(life.now), Step::Wait { .. }), "it would be unfenced by it");
        if is_answered {
            life.answer(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
        }
        let (after_ms, _, heartbeat) = life.heartbeat();
        assert!(heartbeat.want_shut_down);
        assert_eq!(after_ms, if is_answered { 0 } else { LIMITS.heartbeat_ms });
    }
}

#[test]
fn a_broker_stops_soon_when_no_controller_answers_or_knows_it() {
    const SESSION_MS: u64 = 9_000;
    for (was_asked, is_kafka) in [(false, false), (true, false), (false, true)] {
        let mut life = Life::running();
        if is_kafka {
            life.broker.limits.session_ms = SESSION_MS;
            life.broker.expect_slow_elections();
        }
        if was_asked {
            life.heartbeat();
            life.pass(LIMITS.heartbeat_ms / 2);
        }
        life.broker.stop(life.now);
        let begun_ms = life.now.mono_ms;
        loop {
            match life.broker.next(life.now) {
                Step::Wait { ms } => life.pass(ms),
                Step::Ask { .. } => {}
                Step::Nothing => break,
            }
        }
        assert_eq!(life.broker.end(), Some(&End::NoController));
        assert_eq!(life.now.mono_ms - begun_ms, if is_kafka { SESSION_MS } else { SILENCE_MS_MAX });
    }
    let mut life = Life::new();
    life.ask();
    life.broker.stop(life.now);
    assert_eq!(life.broker.next(life.now), Step::Nothing);
    assert_eq!(life.broker.end(), Some(&End::HandedOver));
}

#[test]
fn a_broker_with_more_replicas_waits_longer_for_their_handover() {
    for (replicas, expected_ms) in [(0, 1_000), (500, 1_500), (5_000, 6_000), (50_000, 9_000)] {
        let mut life = Life::running();
        life.broker.limits.session_ms = 9_000;
        life.broker.expect_handover_of(replicas);
        life.broker.stop(life.now);
        let (.., within_ms) = life.ask();
        assert_eq!(within_ms, expected_ms);
    }
}
