//! Hides logins and secrets within the values that messages quote.

/// Returns the value of `key` for a message: without a login, or secret settings that are on its line by mistake.
pub fn shown(key: &str, value: &str) -> String {
    const ADDRESSES: [&str; 8] = ["url", "urls", "uri", "endpoint", "proxy", "servers", "controllers", "listeners"];
    // Voters, principals and Kerberos rules have an `@` too.
    let is_address = ADDRESSES.iter().any(|end| key.ends_with(end)) && !key.contains("quorum");
    let is_url = value.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    if is_address || is_url { shown_address(value) } else { without_joined_secrets(value) }
}

/// As [`shown`], for an address, a URL or a list of them, which need not be valid.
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

/// Whether a secret setting is on the line of `value`, which is usually a missing line break.
pub(super) fn has_joined_secret(value: &str) -> bool {
    without_joined_secrets(value) != value
}

/// Hides everything after the name of a secret, as in `SASL_SSL sasl.jaas.config=…`.
fn without_joined_secrets(value: &str) -> String {
    const ENDS: [&str; 11] = [
        "passphrase",
        "password",
        "secret",
        "token",
        "jaas.config",
        "user.info",
        ".key",
        "connection.string",
        "credentials.json",
        "certificates",
        "certificate.chain",
    ];
    let follows_secret = |at: &usize| {
        let name = value[..*at].trim_end().rsplit(|it: char| !it.is_ascii_alphanumeric() && it != '.').next();
        name.is_some_and(|name| ENDS.iter().any(|end| name.to_ascii_lowercase().ends_with(end)))
    };
    match value.match_indices('=').map(|(at, _)| at).find(follows_secret) {
        Some(at) => format!("{}=[hidden]", &value[..at]),
        None => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
