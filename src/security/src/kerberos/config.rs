//! The settings of `krb5.conf`, with Java's defaults (`sun.security.krb5.Config`). `profile` parses the file.
//!
//! Each value is validated when it is used, so an invalid client setting does not prevent a listener from starting.

use super::profile::{Profile, Value};
use crate::{JavaOptions, Result};
use ottla_config::ConfigError;
use std::path::Path;
use std::time::Duration;

const FILE_OPTION: &str = "java.security.krb5.conf";
const REALM_OPTION: &str = "java.security.krb5.realm";
const KDC_OPTION: &str = "java.security.krb5.kdc";
const FILES_VARIABLE: &str = "KRB5_CONFIG";
const DEFAULTS: &str = "libdefaults";

/// The numbers and the names of the encryption types, in the order in which Java prefers them.
const TYPES: [(i32, &[&str]); 4] = [
    (18, &["aes256-cts-hmac-sha1-96", "aes256-cts", "aes256-sha1"]),
    (17, &["aes128-cts-hmac-sha1-96", "aes128-cts", "aes128-sha1"]),
    (20, &["aes256-cts-hmac-sha384-192", "aes256-sha2"]),
    (19, &["aes128-cts-hmac-sha256-128", "aes128-sha2"]),
];

/// The Kerberos configuration of this process.
#[derive(Clone, Default)]
pub(crate) struct Config {
    profile: Profile,
    /// The realm and the KDCs from the Java system properties.
    named: Option<(String, Vec<String>)>,
    source: String,
}

opaque!(Config);

impl Config {
    /// Reads the file of `-Djava.security.krb5.conf`, or else those of `KRB5_CONFIG`, or else the system's.
    pub(crate) fn find(java: &JavaOptions) -> Result<Config> {
        let named = match (java.get(REALM_OPTION), java.get(KDC_OPTION)) {
            (Some(realm), Some(kdcs)) => Some((realm.to_owned(), kdcs_of_option(kdcs))),
            (None, None) => None,
            _ => {
                return Err(ConfigError(format!(
                    "System property {KDC_OPTION} and {REALM_OPTION} both must be set or neither must be set."
                )));
            }
        };
        let mut profile = Profile::default();
        let default_file = ottla_os::locations::kerberos_config_file();
        let source = match java.get(FILE_OPTION) {
            Some(file) if named.is_some() && !Path::new(file).exists() => file,
            Some(file) => profile.read(Path::new(file)).map(|()| file)?,
            None => {
                let files = java.variable(FILES_VARIABLE).unwrap_or(&default_file);
                let mut present = std::env::split_paths(files).filter(|file| file.is_file());
                present.try_for_each(|file| profile.read(&file))?;
                files
            }
        };
        Ok(Config { profile, named, source: source.to_owned() })
    }

    /// Parses the contents of a `krb5.conf` file.
    #[cfg(test)]
    pub(crate) fn parse(text: &str) -> Result<Config> {
        let mut config = Config { source: "krb5.conf".into(), ..Config::default() };
        config.profile.add(&config.source, text)?;
        Ok(config)
    }

    /// Returns the paths that were searched, for error messages about a missing setting.
    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    pub(crate) fn default_realm(&self) -> Option<&str> {
        self.named.as_ref().map(|(realm, _)| realm.as_str()).or_else(|| self.text("default_realm"))
    }

    /// Returns a realm's KDCs as configured: `host`, `host:port` or `[address]:port`, with an optional scheme.
    pub(crate) fn kdcs(&self, realm: &str) -> Vec<String> {
        let listed = self.words(&["realms", realm, "kdc"]);
        match &self.named {
            Some((named, kdcs)) if listed.is_empty() || named.eq_ignore_ascii_case(realm) => kdcs.clone(),
            _ => listed.into_iter().map(str::to_owned).collect(),
        }
    }

    /// Looks up a host in `[domain_realm]`: first the host itself, then each of its domains with and without the
    /// leading dot.
    pub(crate) fn realm_of_host(&self, host: &str) -> Option<&str> {
        let host = host.to_lowercase();
        let domains = host.match_indices('.').flat_map(|(at, _)| [&host[at..], &host[at + 1..]]);
        let mut names = std::iter::once(host.as_str()).chain(domains);
        names.find_map(|name| self.profile.all(&["domain_realm", name]).first()).map(|value| value.text.as_str())
    }

    /// Returns the intermediate realms from `[capaths]`, in order from the client's realm to the service's. The list is
    /// empty for a direct trust. Returns `None` if no path is configured.
    pub(crate) fn realms_between(&self, client: &str, service: &str) -> Option<Vec<String>> {
        self.profile.all(&["capaths", client, service]).first()?;
        let mut between: Vec<&str> = Vec::new();
        loop {
            let count = between.len();
            let first = between.first().copied().unwrap_or(service);
            for realm in self.words(&["capaths", client, first]).into_iter().rev() {
                if ![".", client, service].contains(&realm) && !between.contains(&realm) {
                    between.insert(0, realm);
                }
            }
            if between.len() == count {
                return Some(between.into_iter().map(str::to_owned).collect());
            }
        }
    }

    /// `clockskew`.
    pub(crate) fn clock_skew(&self) -> Result<Duration> {
        Ok(self.duration("clockskew")?.unwrap_or(Duration::from_secs(300)))
    }

    /// `ticket_lifetime`. Without it the KDC decides.
    pub(crate) fn ticket_lifetime(&self) -> Result<Option<Duration>> {
        self.duration("ticket_lifetime")
    }

    /// `permitted_enctypes`: the numbers of the types that tickets and keys may have. There is at least one.
    pub(crate) fn permitted_types(&self) -> Result<Vec<i32>> {
        self.types("permitted_enctypes")
    }

    /// `default_tkt_enctypes`: the encryption types of an AS request, in order of preference. There is at least one.
    pub(crate) fn as_types(&self) -> Result<Vec<i32>> {
        self.types("default_tkt_enctypes")
    }

    /// `default_tgs_enctypes`: the encryption types of a TGS request, in order of preference. There is at least one.
    pub(crate) fn tgs_types(&self) -> Result<Vec<i32>> {
        self.types("default_tgs_enctypes")
    }

    /// `udp_preference_limit`: a longer request is sent over TCP.
    pub(crate) fn udp_bytes_max(&self, realm: &str) -> Result<usize> {
        let set =
            parsed(self.of_realm(realm, "udp_preference_limit"), "it must be a number", |text| text.parse().ok())?;
        Ok(set.unwrap_or(1465_usize).min(32_700))
    }

    /// `kdc_timeout`, for one try at one KDC. Java reads a bare number as milliseconds.
    pub(crate) fn kdc_timeout(&self, realm: &str) -> Result<Duration> {
        let read = |text: &str| match text.parse::<u32>() {
            Ok(ms) => Some(Duration::from_millis(ms.into())),
            Err(_) => duration(text),
        };
        let set = parsed(self.of_realm(realm, "kdc_timeout"), "it must be milliseconds, or seconds such as 10s", read)?;
        Ok(set.filter(|timeout| !timeout.is_zero()).unwrap_or(Duration::from_secs(30)))
    }

    /// `max_retries`: the total number of attempts for each KDC.
    pub(crate) fn kdc_tries(&self, realm: &str) -> Result<u32> {
        let set = parsed(self.of_realm(realm, "max_retries"), "it must be a number", |text| text.parse().ok())?;
        Ok(set.filter(|tries: &u32| *tries > 0).unwrap_or(3))
    }

    /// `dns_lookup_kdc`.
    pub(crate) fn looks_up_kdcs(&self) -> Result<bool> {
        Ok(self.flag("dns_lookup_kdc")?.or(self.flag("dns_fallback")?).unwrap_or(true))
    }

    /// `dns_canonicalize_hostname`. As in Java, MIT's third value `fallback` means true.
    pub(crate) fn canonicalizes_hosts(&self) -> bool {
        self.text("dns_canonicalize_hostname").and_then(flag) != Some(false)
    }

    /// Returns the unparsed value of `default_keytab_name`.
    pub(crate) fn default_keytab_name(&self) -> Option<&str> {
        self.text("default_keytab_name")
    }

    /// Returns the unparsed value of `default_ccache_name`, which may have a type prefix and placeholders such as
    /// `%{uid}`.
    pub(crate) fn default_ccache_name(&self) -> Option<&str> {
        self.text("default_ccache_name")
    }

    fn value<'a>(&'a self, name: &'a str) -> Option<(&'a str, &'a Value)> {
        Some((name, self.profile.all(&[DEFAULTS, name]).first()?))
    }

    fn of_realm<'a>(&'a self, realm: &str, name: &'a str) -> Option<(&'a str, &'a Value)> {
        self.profile.all(&["realms", realm, name]).first().map(|value| (name, value)).or_else(|| self.value(name))
    }

    fn text(&self, name: &'static str) -> Option<&str> {
        self.value(name).map(|(_, value)| value.text.as_str()).filter(|text| !text.is_empty())
    }

    fn words(&self, path: &[&str]) -> Vec<&str> {
        self.profile.all(path).iter().flat_map(|value| words(&value.text)).collect()
    }

    fn flag(&self, name: &str) -> Result<Option<bool>> {
        parsed(self.value(name), "it must be either true or false", flag)
    }

    fn duration(&self, name: &str) -> Result<Option<Duration>> {
        parsed(self.value(name), "it must be seconds, or a time such as 1d12h or 10:30", duration)
    }

    fn types(&self, name: &str) -> Result<Vec<i32>> {
        let value = self.value(name).or_else(|| self.value("permitted_enctypes"));
        let all = TYPES.map(|(_, names)| names[0]).join(", ");
        let read = |text: &str| Some(types(text)).filter(|types| !types.is_empty());
        Ok(parsed(value, &format!("it has to allow one of {all}"), read)?.unwrap_or_else(|| types("DEFAULT")))
    }
}

fn parsed<T>(value: Option<(&str, &Value)>, allowed: &str, read: impl Fn(&str) -> Option<T>) -> Result<Option<T>> {
    let Some((name, Value { text, place })) = value else { return Ok(None) };
    let wrong = || ConfigError(format!("The Kerberos configuration {place}, has an invalid {name}: {allowed}"));
    read(text).map(Some).ok_or_else(wrong)
}

/// Parses `java.security.krb5.kdc`. Java separates hosts with colons, so it cannot specify a port. Here a number is the
/// port of the preceding host.
fn kdcs_of_option(text: &str) -> Vec<String> {
    let mut kdcs: Vec<String> = Vec::new();
    for word in text.split(':').flat_map(words) {
        match kdcs.last_mut() {
            Some(host) if word.parse::<u16>().is_ok() => *host = format!("{host}:{word}"),
            _ => kdcs.push(word.to_owned()),
        }
    }
    kdcs
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| letter == ',' || letter.is_whitespace()).filter(|word| !word.is_empty())
}

fn flag(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "true" | "yes" | "on" | "t" | "y" | "1" => Some(true),
        "false" | "no" | "off" | "nil" | "n" | "0" => Some(false),
        _ => None,
    }
}

/// Parses a duration of the form `N`, `h:m[:s]` or `NdNhNmNs`.
fn duration(text: &str) -> Option<Duration> {
    let number = |digits: &str| digits.trim().parse::<u32>().ok().map(u64::from);
    let below_60 = |digits: &str| number(digits).filter(|number| *number < 60);
    let seconds = match text.split(':').collect::<Vec<_>>()[..] {
        [hours, minutes] => number(hours)? * 3600 + below_60(minutes)? * 60,
        [hours, minutes, seconds] => number(hours)? * 3600 + below_60(minutes)? * 60 + below_60(seconds)?,
        _ if !text.contains(char::is_alphabetic) => number(text)?,
        _ => {
            let (mut seconds, mut rest) = (0, text);
            for (unit, factor) in [(['d', 'D'], 86_400), (['h', 'H'], 3600), (['m', 'M'], 60), (['s', 'S'], 1)] {
                if let Some((count, tail)) = rest.split_once(unit) {
                    seconds += number(count)? * factor;
                    rest = tail;
                }
            }
            rest.is_empty().then_some(seconds)?
        }
    };
    Some(Duration::from_secs(seconds))
}

/// Parses a list of encryption types, including MIT's `DEFAULT`, the family `aes`, and the prefix `-`, which removes
/// types. Unsupported types are ignored.
fn types(text: &str) -> Vec<i32> {
    let mut types = Vec::new();
    for word in words(&text.to_lowercase()) {
        let name = word.trim_start_matches(['+', '-']);
        let named = TYPES.iter().filter(|(_, names)| matches!(name, "default" | "aes") || names.contains(&name));
        for (number, _) in named {
            if word.starts_with('-') {
                types.retain(|other| other != number);
            } else if !types.contains(number) {
                types.push(*number);
            }
        }
    }
    types
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\
        A title\n\
        [LibDefaults]\n\
        \tdefault_realm = \"EXAMPLE.COM\" # ours\n\
        ; clockskew = 1\n\
        ticket_lifetime = 1d 2h\n renew_lifetime = 10:30\n kdc_timeout = 2500\n forwardable = yes\n\
        permitted_enctypes = DEFAULT -aes128-cts rc4-hmac\n default_tgs_enctypes = aes128-sha2, AES256-CTS\n\
        [realms]\n\
        EXAMPLE.COM =\n { kdc = a:88, b\n kdc = [::1]:750\n kdc_timeout = 3s\n }\n\
        EXAMPLE.COM = {\n kdc = hidden\n inner = {\n }\n kdc = hidden\n }*\n\
        OTHER = {\n kdc = c\n }\n\
        [domain_realm]\n .example.com = EXAMPLE.COM\n x.example.com = OTHER\n\
        [capaths]\n A = {\n D = C\n C = B\n B = .\n }\n\
        [libdefaults]\n default_realm = LATER\n max_retries = 1\n";

    fn found(variables: &[(&str, &str)]) -> Result<Config> {
        let variable = |name: &str| variables.iter().find(|(own, _)| *own == name).map(|(_, text)| (*text).to_owned());
        Config::find(&JavaOptions::of(variable))
    }

    #[test]
    fn a_file_is_read_with_any_line_end() {
        for text in [FILE.to_owned(), FILE.replace('\n', "\r\n"), FILE.replace('\n', "\r")] {
            let config = Config::parse(&text).unwrap();
            assert_eq!(config.default_realm(), Some("EXAMPLE.COM"));
            assert_eq!(config.kdcs("EXAMPLE.COM"), ["a:88", "b", "[::1]:750"]);
            assert_eq!(config.kdcs("OTHER"), ["c"]);
            assert_eq!(config.clock_skew().unwrap().as_secs(), 300);
            assert_eq!(config.ticket_lifetime().unwrap().unwrap().as_secs(), 26 * 3600);
            assert_eq!(
                ["EXAMPLE.COM", "OTHER"].map(|realm| config.kdc_timeout(realm).unwrap().as_millis()),
                [3000, 2500]
            );
            assert_eq!((config.kdc_tries("OTHER").unwrap(), config.udp_bytes_max("OTHER").unwrap()), (1, 1465));
            assert_eq!(config.as_types().unwrap(), [18, 20, 19]);
            assert_eq!(config.tgs_types().unwrap(), [19, 18]);
        }
    }

    #[test]
    fn domain_realm_and_capaths_are_resolved() {
        let config = Config::parse(FILE).unwrap();
        let realms = ["A.b.example.com", "x.example.com", "y.x.example.com", "example.com"];
        let realms = realms.map(|host| config.realm_of_host(host));
        assert_eq!(realms, [Some("EXAMPLE.COM"), Some("OTHER"), Some("OTHER"), None]);
        assert_eq!(config.realms_between("A", "D").unwrap(), ["B", "C"]);
        assert_eq!((config.realms_between("A", "B"), config.realms_between("B", "A")), (Some(Vec::new()), None));
    }

    #[test]
    fn errors_give_the_line_number_but_not_the_content() {
        for (text, why) in [
            ("[libdefaults]\nhunter2", "line 2, is wrong: a line is written as name = value"),
            ("[hunter2", "line 1, is wrong: a section"),
            ("[realms]\nhunter2 = {\n", "'}' is missing at its end"),
            ("[realms]\n}", "closes nothing"),
            ("include hunter2", "has to be absolute"),
            ("[libdefaults]\n\nclockskew = hunter2", "line 3, has an invalid clockskew"),
            ("[libdefaults]\npermitted_enctypes = rc4-hmac hunter2", "has to allow one of aes256-cts-hmac-sha1-96"),
        ] {
            let judged = Config::parse(text).and_then(|config| config.clock_skew().and(config.permitted_types()));
            let error = judged.unwrap_err().0;
            assert!(error.contains(why) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn files_are_found_and_included() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::fs::create_dir(path("d")).unwrap();
        for (name, text) in [
            ("main", format!("includedir {}\n[libdefaults]\ndefault_realm = MAIN\nclockskew = 7", path("d"))),
            ("d/a.bak", "[libdefaults]\ndefault_realm = BACKUP".to_owned()),
            ("d/b.conf", format!("include {}\n[libdefaults]\ndefault_realm = INCLUDED", path("main"))),
            ("other", "[libdefaults]\ndefault_realm = OTHER".to_owned()),
        ] {
            std::fs::write(path(name), text).unwrap();
        }
        let files = format!("{}:{}", path("missing"), path("other"));
        let option = |name: &str| format!("-D{FILE_OPTION}={}", path(name));
        let config = found(&[("KAFKA_OPTS", &option("main")), (FILES_VARIABLE, &files)]).unwrap();
        assert_eq!((config.default_realm(), config.clock_skew().unwrap().as_secs()), (Some("INCLUDED"), 7));
        assert_eq!(found(&[(FILES_VARIABLE, &files)]).unwrap().default_realm(), Some("OTHER"));
        let utf16 = "\u{feff}[libdefaults]\r\ndefault_realm = WIDE".encode_utf16().flat_map(u16::to_le_bytes);
        std::fs::write(path("wide"), Vec::from_iter(utf16)).unwrap();
        assert_eq!(found(&[("KAFKA_OPTS", &option("wide"))]).unwrap().default_realm(), Some("WIDE"));
        assert!(found(&[("KAFKA_OPTS", &option("missing"))]).unwrap_err().0.contains("missing cannot be read"));

        let named = format!("{} -D{REALM_OPTION}=NAMED -D{KDC_OPTION}=a:b:8888", option("other"));
        let config = found(&[("KAFKA_OPTS", &named)]).unwrap();
        assert_eq!(config.default_realm(), Some("NAMED"));
        assert_eq!(config.kdcs("NAMED"), ["a", "b:8888"]);
        assert!(found(&[("KAFKA_OPTS", &format!("-D{REALM_OPTION}=R"))]).unwrap_err().0.contains("both must be set"));
    }
}
