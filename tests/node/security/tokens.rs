//! The lifecycle of a delegation token.

use super::*;
use std::time::Duration;

fn with_token(broker: &Broker, token: &CreateDelegationTokenResponse) -> Option<Client> {
    let password = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, &token.hmac);
    let mut client = broker.connect();
    let response = log_in(
        &mut client,
        "SCRAM-SHA-256",
        &format!("username='{}' password='{password}' tokenauth=true", token.token_id),
    );
    (response.error_code == 0).then_some(client)
}

#[test]
fn a_token_authenticates_as_its_owner_until_it_expires() {
    with_guarded(&["delegation.token.expiry.time.ms=3600000"], |broker, clock| {
        create(&mut connect_as(broker, "admin"), "t", 1, &[]);
        add(broker, &[acl(Permission::Allow, "alice", Operation::Read, ResourceType::Topic, "t")]);
        let (mut alice, mut bob) = (connect_as(broker, "alice"), connect_as(broker, "bob"));
        let [renewed, left, ended] = [(); 3].map(|()| alice.call(&CreateDelegationTokenRequest::default(), 3));
        let mut holder = with_token(broker, &left).unwrap();
        assert_eq!((fetch(&mut holder, "t", 0).error_code, fetch(&mut holder, "other", 0).error_code), (0, 29));
        assert_eq!(
            holder.call(&CreateDelegationTokenRequest::default(), 3).error_code,
            64,
            "a token login cannot create tokens"
        );

        let end = ExpireDelegationTokenRequest::default().with_hmac(ended.hmac.clone()).with_expiry_time_period_ms(-1);
        assert_eq!(
            [bob.call(&end, 2), alice.call(&end, 2), alice.call(&end, 2)].map(|response| response.error_code),
            [63, 0, 62]
        );
        assert!(with_token(broker, &ended).is_none());

        clock.advance(Duration::from_secs(2400));
        assert_eq!(
            alice.call(&RenewDelegationTokenRequest::default().with_hmac(renewed.hmac.clone()), 2).error_code,
            0
        );
        clock.advance(Duration::from_secs(2400));
        assert!(
            !is_served(&mut holder) && with_token(broker, &left).is_none() && with_token(broker, &renewed).is_some()
        );
        let all = DescribeDelegationTokenRequest::default().with_owners(None);
        assert!(bob.call(&all, 3).tokens.is_empty());
        wait_for("the expired token to go", || alice.call(&all, 3).tokens.len() == 1);
    });
}
