//! A client's login to Amazon MSK with IAM, configured like AWS's `aws-msk-iam-auth` library.
//!
//! Both mechanisms send a presigned request: `AWS_MSK_IAM` as JSON, and `OAUTHBEARER` as a URL. Every login is signed
//! with the current key, so there is no token to refresh. The caller supplies the source of the keys.
//!
//! Not done: the option `awsRoleArn`, custom region providers, and the listener's side.

mod signature;

use super::{Mechanism, oauthbearer};
use crate::http::Url;
use crate::{Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_config::ConfigError;
use serde_json::{Value, json};

const MECHANISM: &str = "AWS_MSK_IAM";
pub(crate) const LOGIN_MODULE: &str = "software.amazon.msk.auth.iam.IAMLoginModule";
const JSON_HANDLER: &str = "software.amazon.msk.auth.iam.IAMClientCallbackHandler";
const BEARER_HANDLER: &str = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";
const VERSION: &str = "2020_10_22";
const USER_AGENT: &str = concat!("ottla/", env!("CARGO_PKG_VERSION"));

/// The JAAS options that would change the identity or the region, each with its alternative.
const UNSUPPORTED: [(&str, &str); 2] =
    [("awsRoleArn", "name a profile with role_arn in awsProfileName"), ("awsMskRegionProvider", "set AWS_REGION")];

#[derive(Clone)]
pub struct AccessKey {
    pub id: String,
    pub secret: String,
    pub session_token: Option<String>,
}

opaque!(AccessKey);

pub trait KeySource: Send + Sync {
    /// Returns the current key. It may block for some seconds to renew it.
    fn key(&self) -> AccessKey;

    /// Returns a warning if a renewal has failed since the last call. It does not block.
    fn take_warning(&self) -> Option<String> {
        None
    }

    /// Returns the region of the environment or the profile.
    fn region(&self) -> Option<&str>;
}

/// Opens the named profile, or else the default sources. It fails if they have no key.
pub type OpenKeySource = fn(profile: Option<&str>) -> Result<Box<dyn KeySource>>;

pub(super) struct Login {
    format: Format,
    pub source: Box<dyn KeySource>,
}

#[derive(Clone, Copy)]
enum Format {
    Json,
    Bearer,
}

impl Login {
    /// Returns `None` if the properties do not ask for IAM.
    pub(super) fn new(keys: &Keys, open: OpenKeySource) -> Result<Option<Login>> {
        const HANDLER: &str = "sasl.client.callback.handler.class";
        let (format, handler) = match (keys.get("sasl.mechanism"), keys.get("sasl.login.callback.handler.class")) {
            (Some(MECHANISM), _) => (Format::Json, JSON_HANDLER),
            (Some("OAUTHBEARER"), Some(BEARER_HANDLER)) => (Format::Bearer, BEARER_HANDLER),
            _ => return Ok(None),
        };
        if keys.get(HANDLER) != Some(handler) && keys.class(HANDLER, &["OAuthBearerSaslClientCallbackHandler"]).is_err()
        {
            return Err(keys.invalid(HANDLER, format!("Ottla cannot load Java classes, and has {handler} built in")));
        }
        let modules = crate::jaas::modules(keys)?;
        let option = |name| modules.iter().find_map(|module| module.get(name));
        if let Some((name, advice)) = UNSUPPORTED.into_iter().find(|(name, _)| option(name).is_some()) {
            return Err(ConfigError(format!("The JAAS option {name} is not supported. Remove it, and {advice}")));
        }
        let profile = option("awsProfileName").filter(|name| !name.is_empty());
        if profile.is_none() && option("awsAddDefaultProviders").is_some_and(|flag| flag != "true") {
            return Err(ConfigError("The JAAS option awsAddDefaultProviders=false needs awsProfileName".into()));
        }
        Ok(Some(Login { format, source: open(profile)? }))
    }

    pub(super) fn mechanism(&self) -> &'static str {
        match self.format {
            Format::Json => MECHANISM,
            Format::Bearer => Mechanism::OAuthBearer.name(),
        }
    }

    /// Builds the client's first message for the broker at `host`. It may block.
    pub(super) fn first(&self, host: &str, wall_ms: i64) -> std::result::Result<String, String> {
        let (of_host, configured) = (region_in(host), self.source.region().map(str::to_owned));
        let no_region = || format!("The host name {host} contains no AWS region. Set AWS_REGION");
        let presign = |host: &str, region: &str| {
            signature::presign(self.source.key(), host, region, wall_ms)
                .map_err(|why| format!("Cannot sign the login: {why}"))
        };
        // The two mechanisms of AWS's library differ in which region they prefer.
        match self.format {
            Format::Json => {
                let region = of_host.or(configured).ok_or_else(no_region)?;
                let mut message = json!({"version": VERSION, "host": host, "user-agent": USER_AGENT});
                for (name, value) in presign(host, &region)? {
                    message[name.to_ascii_lowercase()] = value.into();
                }
                Ok(message.to_string())
            }
            Format::Bearer => {
                let region = configured.or(of_host).ok_or_else(no_region)?;
                let host = format!("kafka.{region}.amazonaws.com");
                let mut parameters = presign(&host, &region)?;
                parameters.push(("User-Agent", USER_AGENT.to_owned()));
                let url = Url::parse_with_params(&format!("https://{host}/"), parameters)
                    .map_err(|_| format!("{region:?} is not an AWS region. Set AWS_REGION"))?;
                Ok(oauthbearer::first(&URL_SAFE_NO_PAD.encode(url.as_str()), ""))
            }
        }
    }

    /// Processes the broker's response. Returns a further message to send, or `None` if the login has succeeded.
    pub(super) fn finish(&self, response: &[u8]) -> std::result::Result<Option<Vec<u8>>, String> {
        match self.format {
            Format::Json if serde_json::from_slice::<Value>(response).is_ok_and(|it| it["version"] == VERSION) => {
                Ok(None)
            }
            Format::Json => Err(format!("The broker's response to {MECHANISM} is not JSON of version {VERSION}")),
            Format::Bearer => Ok((!response.is_empty()).then(|| oauthbearer::ACKNOWLEDGEMENT.into())),
        }
    }
}

/// Finds the last region in a host name; an earlier one would be part of the cluster's name. Regions are recognised by
/// their form, because a list would go out of date.
fn region_in(host: &str) -> Option<String> {
    const AREAS: [&str; 11] = ["af", "ap", "ca", "cn", "eu", "eusc", "il", "me", "mx", "sa", "us"];
    const DIRECTIONS: [&str; 9] =
        ["central", "east", "north", "northeast", "northwest", "south", "southeast", "southwest", "west"];
    let is_region = |words: &&[&str]| {
        let ([area, direction, number] | [area, "gov" | "iso" | "isob" | "de", direction, number]) = words else {
            return false;
        };
        AREAS.contains(area) && DIRECTIONS.contains(direction) && number.parse::<u8>().is_ok()
    };
    host.rsplit('.').find_map(|label| {
        let words = Vec::from_iter(label.split('-'));
        words.windows(3).chain(words.windows(4)).find(is_region).map(|region| region.join("-"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BROKER: &str = "b-1.orders.abc123.c2.kafka.eu-west-1.amazonaws.com";

    struct InRegion(Option<&'static str>);

    impl KeySource for InRegion {
        fn key(&self) -> AccessKey {
            AccessKey { id: "made-up".into(), secret: "made-up".into(), session_token: None }
        }

        fn region(&self) -> Option<&str> {
            self.0
        }
    }

    #[test]
    fn region_is_found_in_the_host_name() {
        for (host, region) in [
            (BROKER, Some("eu-west-1")),
            ("boot-abc123.c1.kafka-serverless.ap-southeast-2.amazonaws.com", Some("ap-southeast-2")),
            ("b-1.from-us-east-1.abc123.c2.kafka.us-gov-west-1.amazonaws.com", Some("us-gov-west-1")),
            ("b-2.orders.abc123.c2.kafka.cn-north-1.amazonaws.com.cn", Some("cn-north-1")),
            ("kafka-us-east-2-b1.example.com", Some("us-east-2")),
            ("eu-kafka-1.dc-east-1.example.com", None),
            ("127.0.0.1", None),
        ] {
            assert_eq!(region_in(host).as_deref(), region, "{host}");
        }
    }

    #[test]
    fn each_mechanism_prefers_the_same_region_as_in_awss_library() {
        let first = |format, region, host| Login { format, source: Box::new(InRegion(region)) }.first(host, 0);
        let url = |region| {
            let message = first(Format::Bearer, region, BROKER).unwrap();
            String::from_utf8(URL_SAFE_NO_PAD.decode(oauthbearer::read_first(&message).unwrap().1).unwrap()).unwrap()
        };
        assert!(first(Format::Json, Some("us-east-2"), BROKER).unwrap().contains("/19700101/eu-west-1/"));
        assert!(url(Some("us-east-2")).starts_with("https://kafka.us-east-2.amazonaws.com/?"));
        assert!(url(None).starts_with("https://kafka.eu-west-1.amazonaws.com/?"));
        for format in [Format::Json, Format::Bearer] {
            assert!(first(format, None, "localhost").unwrap_err().ends_with("Set AWS_REGION"));
        }
    }
}
