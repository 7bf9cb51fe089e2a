//! Presigns the action `kafka-cluster:Connect` with AWS Signature Version 4.

use super::AccessKey;
use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use std::error::Error;
use std::time::{Duration, UNIX_EPOCH};

type Parameters = Vec<(&'static str, String)>;

/// Returns the query parameters of `GET /` at `host`, including the signature.
pub(super) fn presign(key: AccessKey, host: &str, region: &str, wall_ms: i64) -> Result<Parameters, Box<dyn Error>> {
    let identity = Credentials::new(key.id, key.secret, key.session_token, None, "ottla").into();
    let mut settings = SigningSettings::default();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(Duration::from_secs(900));
    let time = UNIX_EPOCH + Duration::from_millis(wall_ms.try_into()?);
    let scope = SigningParams::builder().identity(&identity).region(region).name("kafka-cluster").time(time);
    let headers = [("host", host)].into_iter();
    let request = SignableRequest::new("GET", "/?Action=kafka-cluster%3AConnect", headers, SignableBody::empty())?;
    let signed = sign(request, &scope.settings(settings).build()?.into())?.into_parts().0.into_parts().1;
    let signed = signed.into_iter().map(|(name, value)| (name, value.into_owned()));
    Ok([("Action", "kafka-cluster:Connect".to_owned())].into_iter().chain(signed).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_covers_the_action_the_host_and_the_token() {
        let key = AccessKey { id: "id".into(), secret: "secret".into(), session_token: Some("a+/=".into()) };
        let signature = "cc157de201c37dda1f77cece00030d5cf95271dd75fb36471938c0852f9313a6";
        assert!(presign(key, "broker.test", "eu-west-1", 0).unwrap().contains(&("X-Amz-Signature", signature.into())));
    }
}
