//! Which keys hold secrets: those of the type PASSWORD, under whatever prefix they are set.
//!
//! A key of the object store that has no type here counts as a secret, as any unknown key does in DescribeConfigs. So a
//! key that is forgotten is hidden, not shown. The Helm chart has the same rule, and its `keys.yaml` comes from here.

use super::def::{ConfigDef, Scope, Type};
use super::table;

const STORE_PREFIX: &str = "rsm.config.storage.";

/// The keys of the object store, without their prefix. Kafka's keys for TLS count there too.
const STORE_KEYS: &[(&str, Type)] = &[
    // Aiven's plugin hides the key id too, but the id alone grants no access.
    ("aws.access.key.id", Type::String),
    ("aws.certificate.check.enabled", Type::Boolean),
    ("aws.checksum.check.enabled", Type::Boolean),
    ("aws.credentials.file", Type::String),
    ("aws.credentials.provider.class", Type::Class),
    ("aws.secret.access.key", Type::Password),
    ("aws.session.token", Type::Password),
    ("azure.account.key", Type::Password),
    ("azure.account.name", Type::String),
    ("azure.connection.string", Type::Password),
    ("azure.container.name", Type::String),
    ("azure.endpoint.url", Type::String),
    ("azure.sas.token", Type::Password),
    ("azure.upload.block.size", Type::Int),
    ("backend.class", Type::Class),
    ("gcs.bucket.name", Type::String),
    ("gcs.credentials.default", Type::Boolean),
    ("gcs.credentials.json", Type::Password),
    ("gcs.credentials.path", Type::String),
    ("gcs.endpoint.url", Type::String),
    ("gcs.resumable.upload.chunk.size", Type::Int),
    ("overwrite.enabled", Type::Boolean),
    ("proxy.host", Type::String),
    ("proxy.password", Type::Password),
    ("proxy.port", Type::Int),
    ("proxy.username", Type::String),
    ("root", Type::String),
    ("s3.api.call.attempt.timeout", Type::Long),
    ("s3.api.call.timeout", Type::Long),
    ("s3.bucket.name", Type::String),
    ("s3.endpoint.url", Type::String),
    ("s3.legacy.md5.plugin.enabled", Type::Boolean),
    ("s3.multipart.upload.part.size", Type::Int),
    ("s3.path.style.access.enabled", Type::Boolean),
    ("s3.region", Type::String),
    ("s3.storage.class", Type::String),
    ("url", Type::String),
];

/// Whether the value of this key of a broker's properties must not be shown.
pub fn is_secret(key: &str) -> bool {
    if let Some(name) = key.strip_prefix(STORE_PREFIX) {
        return is_secret_of_store(name);
    }
    // Listeners, SASL mechanisms and the clients of plugins put their prefixes before Kafka's keys.
    let mut names = std::iter::successors(Some(key), |name| Some(name.split_once('.')?.1));
    names.any(|name| table::find(Scope::Broker, name).is_some_and(ConfigDef::sensitive))
}

/// As [`is_secret`], for what follows `storage.` in a key of the remote storage manager.
pub fn is_secret_of_store(name: &str) -> bool {
    !plain_store_keys().any(|plain| plain == name)
}

/// Returns the value of `key` for a message: without a login, or secret settings that are on its line by mistake.
#[doc(hidden)]
pub fn shown(key: &str, value: &str) -> String {
    const ADDRESSES: [&str; 8] = ["url", "urls", "uri", "endpoint", "proxy", "servers", "controllers", "listeners"];
    // Voters, principals and Kerberos rules have an `@` too.
    let is_address = ADDRESSES.iter().any(|end| key.ends_with(end)) && !key.contains("quorum");
    let is_url = value.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    if is_address || is_url { shown_address(value) } else { without_joined_secrets(value) }
}

/// As [`shown`], for an address, a URL or a list of them, which need not be valid.
#[doc(hidden)]
pub fn shown_address(address: &str) -> String {
    let address = without_joined_secrets(address);
    // An unescaped password may contain any delimiter, so everything up to the last `@` is hidden.
    let Some((login, place)) = address.rsplit_once('@').filter(|_| !address.starts_with("file:")) else {
        return address;
    };
    let is_scheme = |text: &str| text.chars().all(|it| it.is_ascii_alphanumeric() || "_+-".contains(it));
    match login.split_once("://").filter(|(scheme, _)| is_scheme(scheme)) {
        Some((scheme, _)) => format!("{scheme}://[hidden]@{place}"),
        None => format!("[hidden]@{place}"),
    }
}

/// Hides everything after the name of a secret, as in `SASL_SSL sasl.jaas.config=…`.
fn without_joined_secrets(value: &str) -> String {
    const ENDS: [&str; 6] = ["password", "secret", "token", "jaas.config", "user.info", "keystore.key"];
    let follows_secret = |at: &usize| {
        let name = value[..*at].trim_end().rsplit(|it: char| !it.is_ascii_alphanumeric() && it != '.').next();
        name.is_some_and(|name| is_secret(name) || ENDS.iter().any(|end| name.to_ascii_lowercase().ends_with(end)))
    };
    match value.match_indices('=').map(|(at, _)| at).find(follows_secret) {
        Some(at) => format!("{}=[hidden]", &value[..at]),
        None => value.to_owned(),
    }
}

fn plain_store_keys() -> impl Iterator<Item = &'static str> {
    let of_tls = table::all(Scope::Broker).iter().filter(|def| def.name.starts_with("ssl."));
    let all = STORE_KEYS.iter().copied().chain(of_tls.map(|def| (def.name, def.ty)));
    all.filter(|(_, ty)| *ty != Type::Password).map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_known_under_any_prefix() {
        for key in [
            "ssl.key.password",
            "listener.name.a.b.plain.sasl.jaas.config",
            "rlmm.config.remote.log.metadata.common.client.ssl.keystore.key",
            "rsm.config.storage.azure.sas.token",
            "rsm.config.storage.ssl.truststore.password",
            "rsm.config.storage.not.known.yet",
        ] {
            assert!(is_secret(key), "{key}");
        }
        for key in ["", "log.dirs", "listener.name.a.ssl.keystore.type", "rsm.config.storage.ssl.truststore.type"] {
            assert!(!is_secret(key), "{key}");
        }
    }

    #[test]
    fn chart_keys_equal_the_tables() {
        let passwords = table::all(Scope::Broker).iter().filter(|def| def.sensitive()).map(|def| def.name);
        let lines = |names: Vec<&str>| names.iter().flat_map(|name| ["  - ", name, "\n"]).collect::<String>();
        let text = format!(
            "# Generated by scripts/configuration-page from the types of Ottla's keys. Do not edit.\n\
             # These keys hold secrets, under whatever prefix.\npasswords:\n{}\
             # Of the object store's keys, all but these do.\nplainOfStore:\n{}",
            lines(passwords.collect()),
            lines(plain_store_keys().collect()),
        );
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../packages/chart/keys.yaml");
        if std::env::var_os("OTTLA_UPDATE").is_some() {
            std::fs::write(path, &text).unwrap();
        }
        let committed = std::fs::read_to_string(path).unwrap_or_default();
        assert!(committed == text, "src/packages/chart/keys.yaml is stale: run scripts/configuration-page");
    }

    #[test]
    fn a_shown_value_has_no_login_and_no_joined_secret() {
        for (key, value, expected) in [
            ("bootstrap.servers", "SASL_SSL://u:p,#/@w@h:1", "SASL_SSL://[hidden]@h:1"),
            ("bootstrap.servers", "u:p://w@h:1", "[hidden]@h:1"),
            ("bootstrap.servers", "h:1 ssl.key.password = p@w", "h:1 ssl.key.password =[hidden]"),
            ("any", "https://u:p@h/x", "https://[hidden]@h/x"),
            ("acks", "all a=b sasl.jaas.config=M required x=\"p\";", "all a=b sasl.jaas.config=[hidden]"),
            ("acks", "all basic.auth.user.info=u:p", "all basic.auth.user.info=[hidden]"),
        ] {
            assert_eq!(shown(key, value), expected);
        }
        for (key, value) in [
            ("bootstrap.servers", "a:1,b:2"),
            ("controller.quorum.voters", "1@a:1,2@b:2"),
            ("super.users", "User:CN=a@b"),
            ("sasl.oauthbearer.token.endpoint.url", "file:///home/a@b/token"),
        ] {
            assert_eq!(shown(key, value), value);
        }
    }
}
