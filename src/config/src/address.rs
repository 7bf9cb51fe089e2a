//! `HOST:PORT` in Ottla's own options and in the files of other programs. Kafka's settings have the grammar of
//! [`crate::listeners`].

use http::uri::Authority;

/// Parses `HOST[:PORT]`. An IPv6 host stands in brackets, which are removed. The host may be empty.
pub fn host_with_optional_port(text: &str) -> Option<(String, Option<u16>)> {
    let authority: Authority = text.parse().ok()?;
    let (host, port) = (authority.host(), authority.port_u16());
    // `Authority` also accepts a login, and ignores an invalid port.
    let is_complete = !text.contains('@') && (port.is_some() || host == text);
    is_complete.then(|| (host.trim_matches(['[', ']']).to_owned(), port))
}

/// Parses `[HOST:]PORT`. A host is never empty.
pub fn port_with_optional_host(text: &str) -> Option<(Option<String>, u16)> {
    if let Ok(port) = text.parse() {
        return Some((None, port));
    }
    let (host, port) = host_with_optional_port(text).filter(|(host, _)| !host.is_empty())?;
    Some((Some(host), port?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_split_or_rejected() {
        for (text, host, port) in [("a_b", "a_b", None), (":1", "", Some(1)), ("[::1]", "::1", None)] {
            assert_eq!(host_with_optional_port(text), Some((host.into(), port)));
        }
        assert_eq!(port_with_optional_host("0"), Some((None, 0)));
        assert_eq!(port_with_optional_host("[::]:1"), Some((Some("::".into()), 1)));
        for text in ["", "a:", "a:b", "a:65536", "::1:2", "user@a:1", "a b:1", "a:1/", "http://a:1"] {
            assert_eq!((host_with_optional_port(text), port_with_optional_host(text)), (None, None), "{text}");
        }
        assert_eq!(["a", ":1", "65536"].map(port_with_optional_host), [None, None, None]);
    }
}
