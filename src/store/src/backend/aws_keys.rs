//! The one chain of AWS credentials, for tiered storage and MSK. It has the order of AWS's SDK for Java.
//!
//! [`Chain::choose`] picks a source without sending a request. `object_store` or `aws_sdk` then fetches and caches its
//! keys. Neither library's own chain is used, because both skip some sources that are configured.
//!
//! Invariant: a source that is configured but unusable is an error. The next source would be another identity.

use super::aws_sdk::{SdkProvider, SdkSource};
use super::error::CredentialError;
use super::profile::{Profile, ProfileCredentials, WebIdentity};
use super::{Environment, is_true, options, retries, variable};
use crate::http::Connector;
use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The settings of Aiven's plugin, with their names in `object_store`.
const NAMES: [(&str, &str); 5] = [
    ("s3.region", "aws_region"),
    ("s3.endpoint.url", "aws_endpoint_url_s3"),
    ("aws.access.key.id", "aws_access_key_id"),
    ("aws.secret.access.key", "aws_secret_access_key"),
    ("aws.session.token", "aws_session_token"),
];
const DEFAULT_REGION: &str = "us-east-1";

#[derive(Debug, thiserror::Error)]
pub(super) enum KeyError {
    #[error("the profile {name} cannot be used: {why}")]
    Profile { name: String, why: CredentialError },
    #[error(transparent)]
    Variables(#[from] CredentialError),
    #[error("none are configured, and AWS_EC2_METADATA_DISABLED excludes the instance's role")]
    NoSource,
    #[error("only {} may be used, but that source is not configured", .0.name())]
    NotConfigured(Origin),
    #[error("{}: {why}", .origin.name())]
    Fetch { origin: Origin, why: crate::Error },
}

/// A kind of source.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Origin {
    Variables,
    WebIdentity,
    Profile,
    Container,
    Instance,
}

impl Origin {
    fn name(self) -> &'static str {
        match self {
            Origin::Variables => "the environment variables",
            Origin::WebIdentity => "the web identity",
            Origin::Profile => "the profile",
            Origin::Container => "the container's role",
            Origin::Instance => "the EC2 instance's role, which is the last source to try",
        }
    }

    pub(super) fn failure(self, error: object_store::Error) -> KeyError {
        let why = match error {
            // The outer error would blame S3.
            object_store::Error::Generic { source, .. } => crate::Error::from(&*source),
            other => other.into(),
        };
        KeyError::Fetch { origin: self, why }
    }
}

#[derive(Debug)]
pub(super) enum Source {
    Keys(AwsCredential),
    WebIdentity(WebIdentity),
    Profile(ProfileCredentials),
    /// A container's endpoint in a form that `object_store` knows, with the options for it.
    Container(Vec<(Key, String)>),
    /// `AWS_CONTAINER_CREDENTIALS_FULL_URI` without a token file.
    OtherContainer,
    Instance(Vec<(Key, String)>),
}

impl Source {
    pub(super) fn origin(&self) -> Origin {
        match self {
            Source::Keys(_) => Origin::Variables,
            Source::WebIdentity(_) => Origin::WebIdentity,
            Source::Profile(_) => Origin::Profile,
            Source::Container(_) | Source::OtherContainer => Origin::Container,
            Source::Instance(_) => Origin::Instance,
        }
    }
}

pub(super) struct Chain<'a> {
    environment: Environment<'a>,
    profile: Profile,
    /// The variables `AWS_*` and the settings, under all the names that `object_store` accepts.
    pub options: AmazonS3Builder,
    /// The region of the settings, the variables or the profile, whichever source has the keys.
    pub region: Option<String>,
}

impl<'a> Chain<'a> {
    /// `settings` are those of the plugin below `storage.`. They override the variables one by one.
    pub(super) fn new(
        environment: Environment<'a>,
        settings: &BTreeMap<String, String>,
        profile: Option<&str>,
    ) -> Chain<'a> {
        // `AWS_SESSION_TOKEN` is valid only with the access key from the environment.
        let has_own_key = settings.contains_key("aws.access.key.id");
        let valid =
            Vec::from_iter(environment.iter().filter(|it| !has_own_key || it.0 != "AWS_SESSION_TOKEN").cloned());
        let options = builder_of(options((&valid, "AWS_"), settings, &NAMES));
        let profile = Profile::of(environment).named(profile);
        let region = options.get_config_value(&Key::Region).or_else(|| profile.get("region"));
        Chain { environment, profile, options, region }
    }

    /// Returns the first source that is configured, or the `only` one that may be used.
    pub(super) fn choose(&self, only: Option<Origin>) -> Result<Source, KeyError> {
        use Origin::{Container, Instance, Profile, Variables, WebIdentity};
        for origin in [Variables, WebIdentity, Profile, Container, Instance] {
            let found = match origin {
                _ if only.is_some_and(|only| only != origin) => None,
                Variables => self.keys()?.map(Source::Keys),
                WebIdentity => self.web_identity()?,
                Profile => self.profile.read().map_err(|why| self.of_profile(why))?.map(Source::Profile),
                Container => self.container()?,
                Instance => self.instance(),
            };
            if let Some(source) = found {
                return Ok(source);
            }
        }
        Err(match only {
            None | Some(Instance) => KeyError::NoSource,
            Some(Profile) => self.of_profile(CredentialError::NoProfileKeys),
            Some(origin) => KeyError::NotConfigured(origin),
        })
    }

    /// Returns the provider of a source's keys. It sends no request until it is asked for them.
    pub(super) fn open(&self, source: Source, http: &Connector) -> Result<AwsCredentialProvider, KeyError> {
        let (origin, region) = (source.origin(), self.region.as_deref().unwrap_or(DEFAULT_REGION));
        let of_sdk = |source| Arc::new(SdkProvider::new(source, region, http.clone()));
        let options = match source {
            Source::Keys(keys) => return Ok(Arc::new(StaticCredentialProvider::new(keys))),
            Source::Profile(ProfileCredentials::Keys(_)) => return Ok(Arc::new(self.profile.clone())),
            Source::Profile(ProfileCredentials::Indirect) => {
                return Ok(of_sdk(SdkSource::Profile(self.profile.clone())));
            }
            Source::OtherContainer => return Ok(of_sdk(SdkSource::Container)),
            Source::WebIdentity(identity) | Source::Profile(ProfileCredentials::WebIdentity(identity)) => {
                self.options_of_sts(identity, region)
            }
            Source::Container(options) | Source::Instance(options) => options,
        };
        // These providers are only available as part of a store. No request is sent to its bucket. It gets only the
        // options of this source, so that it cannot choose another.
        let store = builder_of(options).with_bucket_name("unused").with_retry(retries(http));
        let store = store.with_http_connector(http.clone()).build().map_err(|error| origin.failure(error))?;
        Ok(Arc::clone(store.credentials()))
    }

    /// Returns the access key of the settings or the variables.
    pub(super) fn keys(&self) -> Result<Option<AwsCredential>, CredentialError> {
        let (id, secret) = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
        match (self.get(Key::AccessKeyId), self.get(Key::SecretAccessKey)) {
            (Some(key_id), Some(secret_key)) => {
                Ok(Some(AwsCredential { key_id, secret_key, token: self.get(Key::Token) }))
            }
            (Some(_), None) => Err(CredentialError::Incomplete { set: id, missing: secret }),
            (None, Some(_)) => Err(CredentialError::Incomplete { set: secret, missing: id }),
            (None, None) if self.get(Key::Token).is_some() => {
                Err(CredentialError::Incomplete { set: "AWS_SESSION_TOKEN", missing: id })
            }
            (None, None) => Ok(None),
        }
    }

    fn web_identity(&self) -> Result<Option<Source>, CredentialError> {
        let (file, arn) = ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN");
        match (self.get(Key::WebIdentityTokenFile), self.get(Key::RoleArn)) {
            (Some(token_file), Some(role)) => {
                Ok(Some(Source::WebIdentity(WebIdentity { role, token_file, session: None })))
            }
            (Some(_), None) => Err(CredentialError::Incomplete { set: file, missing: arn }),
            (None, Some(_)) => Err(CredentialError::Incomplete { set: arn, missing: file }),
            (None, None) => Ok(None),
        }
    }

    fn container(&self) -> Result<Option<Source>, CredentialError> {
        let all = |keys: &[Key]| keys.iter().map(|key| Some((*key, self.get(*key)?))).collect::<Option<_>>();
        let of_eks = || all(&[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile]);
        if let Some(options) = all(&[Key::ContainerCredentialsRelativeUri]).or_else(of_eks) {
            return Ok(Some(Source::Container(options)));
        }
        if self.get(Key::ContainerCredentialsFullUri).is_some() {
            return Ok(Some(Source::OtherContainer));
        }
        let tokens = ["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN"];
        match tokens.into_iter().find(|name| variable(self.environment, name).is_some()) {
            Some(set) => Err(CredentialError::Incomplete { set, missing: "AWS_CONTAINER_CREDENTIALS_FULL_URI" }),
            None => Ok(None),
        }
    }

    fn instance(&self) -> Option<Source> {
        if variable(self.environment, "AWS_EC2_METADATA_DISABLED").is_some_and(is_true) {
            return None;
        }
        let setting = |name: &str| {
            let of_variable = variable(self.environment, &format!("AWS_{}", name.to_uppercase()));
            of_variable.map(str::to_owned).or_else(|| self.profile.get(name))
        };
        let has_ipv6 = setting("ec2_metadata_service_endpoint_mode").is_some_and(|it| it.eq_ignore_ascii_case("IPv6"));
        let endpoint = self.get(Key::MetadataEndpoint).or_else(|| setting("ec2_metadata_service_endpoint"));
        let endpoint = endpoint.as_deref().or(has_ipv6.then_some("http://[fd00:ec2::254]"));
        let endpoint = endpoint.map(|url| (Key::MetadataEndpoint, url.trim_end_matches('/').to_owned()));
        let fallback = self.get(Key::ImdsV1Fallback).map(|flag| (Key::ImdsV1Fallback, flag));
        Some(Source::Instance(endpoint.into_iter().chain(fallback).collect()))
    }

    fn options_of_sts(&self, identity: WebIdentity, region: &str) -> Vec<(Key, String)> {
        let endpoint = self.get(Key::StsEndpoint).unwrap_or_else(|| format!("https://sts.{region}.{}", domain(region)));
        let mut options = vec![
            (Key::StsEndpoint, endpoint),
            (Key::RoleArn, identity.role),
            (Key::WebIdentityTokenFile, identity.token_file),
        ];
        let session = identity.session.or_else(|| self.get(Key::RoleSessionName));
        options.extend(session.map(|name| (Key::RoleSessionName, name)));
        options
    }

    fn get(&self, key: Key) -> Option<String> {
        self.options.get_config_value(&key)
    }

    fn of_profile(&self, why: CredentialError) -> KeyError {
        KeyError::Profile { name: self.profile.name.clone(), why }
    }
}

fn builder_of(options: Vec<(Key, String)>) -> AmazonS3Builder {
    options.into_iter().fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value))
}

/// The only domain that `object_store` knows.
pub(super) const USUAL_DOMAIN: &str = "amazonaws.com";

/// Returns the domain of AWS's services in a region.
pub(super) fn domain(region: &str) -> &'static str {
    match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => USUAL_DOMAIN,
    }
}

/// These test only the decision. No provider is opened, so no default address can be reached.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::owned;

    fn choose(variables: &[(&str, &str)], only: Option<Origin>) -> Result<Source, String> {
        Chain::new(&owned(variables), &BTreeMap::new(), None).choose(only).map_err(|error| error.to_string())
    }

    #[test]
    fn the_first_configured_source_is_chosen_unless_another_is_demanded() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config"), "[default]\ncredential_process = made-up\n").unwrap();
        let variables = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "s"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "token"),
            ("AWS_ROLE_ARN", "role"),
            ("AWS_CONFIG_FILE", "~/config"),
            (ottla_os::environment::HOME, dir.path().to_str().unwrap()),
            ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/keys"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "https://container.invalid"),
        ];
        use Origin::{Container, Instance, Profile, Variables, WebIdentity};
        let order = [(0, Variables), (2, WebIdentity), (4, Profile), (6, Container), (7, Container), (8, Instance)];
        for (first, origin) in order {
            assert_eq!(choose(&variables[first..], None).unwrap().origin(), origin);
            assert_eq!(choose(&variables, Some(origin)).unwrap().origin(), origin);
            assert_eq!(choose(&[], Some(origin)).is_ok(), origin == Instance, "{origin:?}");
        }
    }

    #[test]
    fn an_unusable_source_is_an_error_without_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let cases: [(&[(&str, &str)], &str); 10] = [
            (&[("AWS_SESSION_TOKEN", "hidden")], "AWS_ACCESS_KEY_ID is not"),
            (&[("AWS_ROLE_ARN", "role")], "AWS_WEB_IDENTITY_TOKEN_FILE is not"),
            (&[("AWS_CONTAINER_AUTHORIZATION_TOKEN", "hidden")], "AWS_CONTAINER_CREDENTIALS_FULL_URI is not"),
            (&[("AWS_SHARED_CREDENTIALS_FILE", missing.to_str().unwrap())], "missing cannot be read"),
            (&[("AWS_CONFIG_FILE", missing.to_str().unwrap())], "missing cannot be read"),
            (&[("AWS_SECRET_ACCESS_KEY", "hidden")], "AWS_ACCESS_KEY_ID is not"),
            (&[("AWS_WEB_IDENTITY_TOKEN_FILE", "token")], "AWS_ROLE_ARN is not"),
            (&[("AWS_PROFILE", "typo"), ("AWS_CONFIG_FILE", "/dev/null")], "neither the config file nor"),
            (&[("AWS_SHARED_CREDENTIALS_FILE", dir.path().to_str().unwrap())], "cannot be read"),
            (&[("AWS_EC2_METADATA_DISABLED", "TRUE")], "excludes the instance's role"),
        ];
        for (variables, words) in cases {
            let why = choose(variables, None).unwrap_err();
            assert!(why.contains(words) && !why.contains("hidden"), "{why}");
        }
    }

    #[test]
    fn a_flaw_in_a_profile_never_selects_another_identity() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let outcome = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            match choose(&[("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().unwrap())], None) {
                Ok(Source::Profile(ProfileCredentials::Keys(keys))) => keys.key_id,
                other => format!("{other:?}"),
            }
        };
        let keys = |id: &str| format!("aws_access_key_id = {id}\naws_secret_access_key = s\n");
        let own = format!("[default]\n{}", keys("own"));
        assert_eq!(outcome(&format!("\u{feff}{own}")), "own");
        assert_eq!(outcome(&own.replace("own\n", "own\n  # a note\n")), "own");
        for (text, line) in [
            (format!("{own}[other\n{}", keys("other")), 4),
            (own.replace(" =", ":"), 2),
            (format!("{own} [other]\n{}", keys("other")), 4),
            (format!("{own}region = a\n  role_arn = role\n"), 5),
            (own.replace("]\n", "]\nregion = a\n").replace("aws_", "  aws_"), 3),
            (own.replace("[default]", "[profile default]"), 2),
        ] {
            let why = outcome(&text);
            assert!(why.starts_with("Err(") && why.contains(&format!(": line {line}")), "{why}");
        }
        assert!(outcome("[default]\naws_access_key_id =\n").contains("it needs both"));
        assert_eq!(["\r", "\r\n"].map(|line_end| outcome(&own.replace('\n', line_end))), ["own"; 2]);
        assert!(outcome(&String::from_iter(own.chars().flat_map(|letter| [letter, '\0']))).contains("UTF-8"));
        assert!(outcome("[default]\nrole-arn = typo\nsource_profile = base").contains("role_arn is not"));
        assert!(outcome("[default]\naws_session_token = t").contains("it needs both"));
    }

    #[test]
    fn the_endpoint_of_the_metadata_service_can_be_set() {
        let variables = [
            ("AWS_METADATA_ENDPOINT", "http://first.invalid"),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://second.invalid/"),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6"),
        ];
        for (first, url) in [(0, "http://first.invalid"), (1, "http://second.invalid"), (2, "http://[fd00:ec2::254]")] {
            let source = choose(&variables[first..], None);
            let Ok(Source::Instance(options)) = source else { panic!("{source:?}") };
            assert_eq!(options[0], (Key::MetadataEndpoint, url.to_owned()));
        }
    }

    #[test]
    fn sts_in_china_has_its_own_domain() {
        let identity = || WebIdentity { role: String::new(), token_file: String::new(), session: None };
        let endpoint = |region| Chain::new(&[], &BTreeMap::new(), None).options_of_sts(identity(), region).remove(0).1;
        assert_eq!(endpoint("cn-north-1"), "https://sts.cn-north-1.amazonaws.com.cn");
        assert_eq!(endpoint("eu-west-1"), "https://sts.eu-west-1.amazonaws.com");
    }
}
