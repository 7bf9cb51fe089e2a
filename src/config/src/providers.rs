//! Config providers, which resolve `${provider:path:key}` in a setting (KIP-297, `ConfigTransformer`).
//!
//! The providers are those that come with Kafka: `FileConfigProvider` (a properties file), `DirectoryConfigProvider` (a
//! file per key) and `EnvVarConfigProvider`. They are declared by `config.providers` and
//! `config.providers.<name>.class`, and their parameters by `config.providers.<name>.param.*`: `allowed.paths`,
//! `allowlist.pattern`. Strimzi's two read Secrets and ConfigMaps of Kubernetes, and have the parameter `separator`.
//!
//! External values are read through [`Places`]. In a file, an unknown variable is left unchanged. Deliberately absent:
//! other providers (they are Java classes).

use super::layers::{Origin, Settings};
use super::properties;
use super::value::ConfigError;
use ottla_base::text;
use ottla_java::pattern::Pattern;
use ottla_os::environment::{is_same_name, stored_name};
use ottla_os::locations::HAS_DRIVES;
use ottla_os::path::{is_share_or_device, verbatim};
use regex::Regex;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, LazyLock};

/// The external sources that providers read: files, environment variables and Kubernetes objects.
pub trait Places {
    /// The content of a file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Resolves all symbolic links in `path`. Returns `None` if there is no such file or directory.
    fn real_path(&self, path: &Path) -> Option<PathBuf>;
    fn variable(&self, name: &str) -> Option<String>;
    /// The actual name of the variable that `name` finds, which on Windows may differ in case.
    fn variable_name(&self, name: &str) -> String {
        stored_name(name)
    }
    /// The data of an object of Kubernetes. `path` is `NAMESPACE/NAME` or `NAME`.
    fn object(&self, kind: ObjectKind, path: &str) -> Result<ObjectData, ConfigError> {
        Err(ConfigError(format!("{kind:?} {path} cannot be read: this program does not query Kubernetes")))
    }
}

/// The objects of Kubernetes that have values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
    Secret,
    ConfigMap,
}

/// The values of a Secret or a ConfigMap, by their keys.
pub type ObjectData = Arc<BTreeMap<String, Vec<u8>>>;

/// This machine's files, and these variables of the environment.
pub struct Machine<'a>(pub &'a [(String, String)]);

impl std::fmt::Debug for Machine<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Machine")
    }
}

impl Places for Machine<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }

    fn real_path(&self, path: &Path) -> Option<PathBuf> {
        path.canonicalize().ok()
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.0.iter().find(|(own, _)| is_same_name(own, name)).map(|(_, value)| value.clone())
    }
}

/// Java's option that lists the classes which a client's properties, or dynamic values, may declare as providers.
pub const AUTOMATIC: &str = "org.apache.kafka.automatic.config.providers";
/// The most bytes that the variables of one dynamic value may expand to. A value can have thousands of variables.
const FOUND_BYTES_MAX: usize = 32 << 20;

static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
    // The pattern is a literal, and a test compiles it.
    Regex::new(r"\$\{([^}]*?):(([^}]*?):)?([^}]*?)\}").unwrap_or_else(|error| panic!("{error}"))
});

enum Provider {
    File(Allowed),
    Directory(Allowed),
    Environment(Pattern),
    Kubernetes { kind: ObjectKind, separator: String },
}

/// `AllowedPaths`: `None` allows all.
struct Allowed(Option<Vec<PathBuf>>);

/// Replaces the variables in all settings.
pub fn resolve(settings: &mut Settings, places: &dyn Places) -> Result<(), ConfigError> {
    let providers = declared(settings, places)?;
    if providers.is_empty() {
        return Ok(());
    }
    let mut changed = Vec::new();
    for (key, setting) in settings.iter() {
        let value = replace(&setting.value, &providers, places)?;
        if value != setting.value {
            changed.push((key.to_owned(), value, setting.origin.clone()));
        }
    }
    for (key, value, origin) in changed {
        settings.set(&key, &value, origin);
    }
    Ok(())
}

/// The properties of a client with their variables replaced. `automatic` is the value of [`AUTOMATIC`].
pub fn resolve_of_client(
    properties: &BTreeMap<String, String>,
    automatic: Option<&str>,
    places: &dyn Places,
) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut settings = Settings::from_pairs(properties.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    if let Some(automatic) = automatic {
        classes(&settings).try_for_each(|(_, class)| check_automatic(class, automatic))?;
    }
    resolve(&mut settings, places)?;
    Ok(settings.iter().map(|(key, setting)| (key.to_owned(), setting.value.clone())).collect())
}

/// A variable of a dynamic value, and what it stands for.
pub struct Found {
    pub variable: String,
    pub value: String,
}

impl std::fmt::Debug for Found {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.variable)
    }
}

/// Replaces the variables in a dynamic value. A variable that cannot be resolved is an error: its text is no secret,
/// and must not become a password.
///
/// A client that may alter configurations must not choose what the node reads. So a provider's declaration in the
/// node's `file` takes precedence. A provider that is declared only in the effective settings, `in_force`, is used only
/// if `automatic` lists its class.
pub fn resolve_dynamic(
    value: &mut String,
    file: &Settings,
    in_force: &Settings,
    automatic: Option<&str>,
    places: &dyn Places,
) -> Result<Vec<Found>, ConfigError> {
    let (mut all, mut out, mut rest) = (Vec::new(), String::new(), 0);
    for (whole, [name, path, key]) in variables(value) {
        let variable = &value[whole.clone()];
        let class_in = |settings| classes(settings).find(|(own, _)| *own == name).map(|(_, class)| class);
        let mut declaration = match (class_in(file), class_in(in_force)) {
            (Some(_), _) => declarations(file),
            (None, Some(class)) => {
                let advice = |error| ConfigError(format!("{error}, or declare {name} in the node's own configuration"));
                check_automatic(class, automatic.unwrap_or_default()).map_err(advice)?;
                declarations(in_force)
            }
            (None, None) => return Err(ConfigError(format!("config.providers has no provider for {variable}"))),
        };
        declaration.set("config.providers", name, Origin::Dynamic);
        let found = declared(&declaration, places)?.get(name).map(|provider| provider.look_up(path, key, places));
        let found = found.transpose()?.flatten();
        let found = found.ok_or_else(|| ConfigError(format!("{variable} does not exist, or may not be read")))?;
        out.extend([&value[rest..whole.start], &found]);
        if out.len() > FOUND_BYTES_MAX {
            return Err(ConfigError("its variables expand to more than 32 MiB".into()));
        }
        all.push(Found { variable: variable.to_owned(), value: found });
        rest = whole.end;
    }
    *value = out + &value[rest..];
    Ok(all)
}

/// Whether a value has a variable with a provider's name in it.
pub fn has_variable(value: &str) -> bool {
    value.contains("${") && variables(value).next().is_some()
}

/// The variables in `value`: the place of each, with its provider, path and key.
fn variables(value: &str) -> impl Iterator<Item = (Range<usize>, [&str; 3])> {
    // A password may happen to contain `${`, `:` and `}`, but hardly with a name right after `${`.
    static NAMED: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\$\{([A-Za-z0-9._-]+):(?:([^}]*?):)?([^}]*?)\}").unwrap_or_else(|error| panic!("{error}"))
    });
    NAMED.captures_iter(value).filter_map(|found| {
        Some((found.get(0)?.range(), [1, 2, 3].map(|group| found.get(group).map_or("", |part| part.as_str()))))
    })
}

/// The settings that declare providers.
pub fn declarations(settings: &Settings) -> Settings {
    let own = settings.iter().filter(|(key, _)| key.starts_with("config.providers"));
    Settings::from_pairs(own.map(|(key, setting)| (key, setting.value.as_str())))
}

/// The providers' names, with their classes.
fn classes(settings: &Settings) -> impl Iterator<Item = (&str, &str)> {
    let names = settings.get("config.providers").map_or("", |setting| &setting.value).split(',');
    names.filter_map(|name| Some((name, settings.get(&format!("config.providers.{name}.class"))?.value.as_str())))
}

fn check_automatic(class: &str, automatic: &str) -> Result<(), ConfigError> {
    if automatic.split(',').any(|allowed| allowed.trim() == class) {
        return Ok(());
    }
    Err(ConfigError(format!("{class} is not allowed. Update System property '{AUTOMATIC}' to allow {class}")))
}

fn declared(settings: &Settings, places: &dyn Places) -> Result<BTreeMap<String, Provider>, ConfigError> {
    const PACKAGE: &str = "org.apache.kafka.common.config.provider.";
    let text = |key: &str| settings.get(key).map(|setting| setting.value.clone());
    let mut providers = BTreeMap::new();
    for name in text("config.providers").unwrap_or_default().split(',').filter(|name| !name.is_empty()) {
        let class_key = format!("config.providers.{name}.class");
        let Some(class) = text(&class_key) else { continue };
        let parameter = |key: &str| text(&format!("config.providers.{name}.param.{key}"));
        let allowed = || Allowed::of(parameter("allowed.paths").as_deref(), places);
        let kubernetes = |kind| Provider::Kubernetes { kind, separator: parameter("separator").unwrap_or("\n".into()) };
        let provider = match class.strip_prefix(PACKAGE) {
            None if class == "io.strimzi.kafka.KubernetesSecretConfigProvider" => kubernetes(ObjectKind::Secret),
            None if class == "io.strimzi.kafka.KubernetesConfigMapConfigProvider" => kubernetes(ObjectKind::ConfigMap),
            Some("FileConfigProvider") => Provider::File(allowed()?),
            Some("DirectoryConfigProvider") => Provider::Directory(allowed()?),
            Some("EnvVarConfigProvider") => {
                let pattern = parameter("allowlist.pattern").unwrap_or_else(|| ".*".to_owned());
                let whole = Pattern::new(&pattern);
                Provider::Environment(whole.map_err(|error| ConfigError::invalid(&class_key, pattern, error))?)
            }
            _ => {
                let text = "Could not load config provider class or one of its dependencies";
                return Err(ConfigError::invalid(&class_key, class, text));
            }
        };
        providers.insert(name.to_owned(), provider);
    }
    Ok(providers)
}

fn replace(value: &str, providers: &BTreeMap<String, Provider>, places: &dyn Places) -> Result<String, ConfigError> {
    let mut out = String::with_capacity(value.len());
    let mut rest = 0;
    for found in VARIABLE.captures_iter(value) {
        let group = |i: usize| found.get(i).map_or("", |m| m.as_str());
        let Some(whole) = found.get(0) else { continue };
        let known = match providers.get(group(1)) {
            Some(provider) => provider.look_up(group(3), group(4), places)?,
            None => None,
        };
        if let Some(replacement) = known {
            out.push_str(&value[rest..whole.start()]);
            out.push_str(&replacement);
            rest = whole.end();
        }
    }
    out.push_str(&value[rest..]);
    Ok(out)
}

impl Provider {
    fn look_up(&self, path: &str, key: &str, places: &dyn Places) -> Result<Option<String>, ConfigError> {
        let has_drives = HAS_DRIVES && matches!(self, Provider::File(_) | Provider::Directory(_));
        let joined = join_drive(path, key).filter(|_| has_drives);
        let (path, key) = joined.as_ref().map_or((path, key), |(path, key)| (path.as_str(), *key));
        match self {
            Provider::Environment(_) if !path.is_empty() => {
                Err(ConfigError(format!("Path is not supported for EnvVarConfigProvider, invalid value '{path}'")))
            }
            Provider::Environment(allowed) => {
                let name = places.variable_name(key);
                let is_allowed = allowed.matches(&name).map_err(|error| ConfigError(error.to_string()))?;
                Ok(places.variable(key).filter(|_| is_allowed))
            }
            Provider::File(allowed) => match allowed.path(path, places) {
                None => Ok(None),
                Some(file) => {
                    let failed = || ConfigError(format!("Could not read properties from file {path}"));
                    let bytes = places.read(&file).map_err(|_| failed())?;
                    // This provider reads UTF-8, whereas a broker's own file is Latin-1.
                    let text = text::decode(&bytes).map_err(|error| ConfigError(format!("{}: {error}", failed())))?;
                    // The parser's error quotes the file, which has secrets, and this error may go to a client.
                    let hint = if HAS_DRIVES { ": double each backslash, or use forward slashes in paths" } else { "" };
                    let properties =
                        properties::parse_text(&text).map_err(|_| ConfigError(format!("{}{hint}", failed())))?;
                    Ok(properties.into_iter().rfind(|property| property.key == key).map(|property| property.value))
                }
            },
            Provider::Directory(allowed) => match allowed.path(path, places) {
                Some(dir) if is_file_name(key) && places.real_path(&dir.join(key)).is_some() => {
                    let file = dir.join(key);
                    let failed = format!("Could not read file {} for property {key}", file.display());
                    let bytes = places.read(&file).map_err(|_| ConfigError(failed.clone()))?;
                    text::decode(&bytes).map(Some).map_err(|error| ConfigError(format!("{failed}: {error}")))
                }
                _ => Ok(None),
            },
            Provider::Kubernetes { kind, separator } => {
                let pattern = glob(key).ok_or_else(|| ConfigError(format!("The key {key} is not a glob pattern")))?;
                let data = places.object(*kind, path)?;
                let matching = data.iter().filter(|(own, _)| pattern.is_match(own));
                let values: Vec<_> = matching.map(|(_, value)| String::from_utf8_lossy(value)).collect();
                // Strimzi's provider returns an empty string here. Fail instead, to avoid an empty password or a
                // missing trust store.
                if values.is_empty() {
                    return Err(ConfigError(format!("{kind:?} {path} has no key {key}")));
                }
                if values.len().saturating_mul(separator.len()) > FOUND_BYTES_MAX {
                    return Err(ConfigError(format!("The keys {key} of {kind:?} {path} expand to more than 32 MiB")));
                }
                Ok(Some(values.join(separator)))
            }
        }
    }
}

/// Whether joining `key` to a directory stays in that directory. On Windows, `\\?\UNC\host\share` is one component too.
fn is_file_name(key: &str) -> bool {
    Path::new(key).file_name().is_some_and(|name| name == key)
}

/// Restores the path and key of `${file:C:/secrets:key}`, which Kafka's syntax splits at the colon of the drive.
fn join_drive<'a>(path: &str, key: &'a str) -> Option<(String, &'a str)> {
    let (rest, key) = key.split_once(':')?;
    let is_drive = matches!(path.as_bytes(), [letter] if letter.is_ascii_alphabetic());
    (is_drive && rest.starts_with(['/', '\\'])).then(|| (format!("{path}:{rest}"), key))
}

/// A glob pattern of Java's `PathMatcher`. It has no `{a,b}`, since the first `}` ends a variable.
fn glob(pattern: &str) -> Option<Regex> {
    let literal = |letter: char| regex::escape(letter.encode_utf8(&mut [0; 4]));
    let mut letters = pattern.chars().peekable();
    let mut out = String::new();
    while let Some(letter) = letters.next() {
        match letter {
            '*' => out += ".*",
            '?' => out += ".",
            '{' => return None,
            '\\' => out += &literal(letters.next()?),
            '[' => {
                out += if letters.next_if_eq(&'!').is_some() { "[^" } else { "[" };
                loop {
                    match letters.next()? {
                        ']' => break,
                        '-' => out += "-",
                        other => out += &literal(other),
                    }
                }
                out += "]";
            }
            other => out += &literal(other),
        }
    }
    Regex::new(&format!("^{out}$")).ok()
}

impl Allowed {
    fn of(paths: Option<&str>, places: &dyn Places) -> Result<Allowed, ConfigError> {
        let Some(paths) = paths.filter(|paths| !paths.is_empty()) else { return Ok(Allowed(None)) };
        let mut allowed = Vec::new();
        for path in paths.split(',').map(|path| normalised(Path::new(path))) {
            if !path.is_absolute() {
                return Err(ConfigError(format!("Path {} is not absolute", path.display())));
            }
            allowed.push(
                places
                    .real_path(&path)
                    .ok_or_else(|| ConfigError(format!("Path {} does not exist", path.display())))?,
            );
        }
        Ok(Allowed(Some(allowed)))
    }

    /// The path, if there is one and it may be read.
    fn path(&self, path: &str, places: &dyn Places) -> Option<PathBuf> {
        if path.is_empty() {
            return None;
        }
        let Some(allowed) = &self.0 else { return Some(PathBuf::from(path)) };
        let is_allowed = |path: &Path| allowed.iter().any(|dir| path.starts_with(dir));
        let path = verbatim(Path::new(path));
        // Resolving links would already connect to the host that the path names.
        if is_share_or_device(&path) && !is_allowed(&path) {
            return None;
        }
        // A link in an allowed directory may lead out of it.
        places.real_path(&path).filter(|path| is_allowed(path))
    }
}

/// `path` without `.` and `..`, as far as its text allows.
fn normalised(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if matches!(out.components().next_back(), Some(Component::Normal(_))) => {
                out.pop();
            }
            Component::ParentDir if out.has_root() => {}
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Outside;

    impl Places for Outside {
        fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
            match path.to_str() {
                Some("/secrets/db.properties") => Ok("key=from file\ndir=/gr\u{f6}\u{df}e/\u{1f600}\u{901f}".into()),
                Some("/secrets/password") => Ok(b"from directory".to_vec()),
                Some("/secrets/utf16") => Ok(b"\xfe\xff\0k\0=\0\xf6".to_vec()),
                Some("/secrets/latin1") => Ok(b"\nk=\xf6".to_vec()),
                Some("/malformed") => Ok(br"secret.dir=C:\users".to_vec()),
                Some("/other" | "/secrets/link") => Ok(b"key=from outside".to_vec()),
                _ => Err(io::ErrorKind::NotFound.into()),
            }
        }

        fn real_path(&self, path: &Path) -> Option<PathBuf> {
            let path = if path == Path::new("/secrets/link") { PathBuf::from("/other") } else { normalised(path) };
            (path == Path::new("/secrets") || self.read(&path).is_ok()).then_some(path)
        }

        fn variable(&self, name: &str) -> Option<String> {
            (name.starts_with("MY_")).then(|| "from environment".to_owned())
        }

        fn variable_name(&self, name: &str) -> String {
            name.to_ascii_uppercase()
        }
    }

    fn resolved(value: &str, more: &[(&str, &str)]) -> Result<String, String> {
        let class = |name: &str| format!("org.apache.kafka.common.config.provider.{name}");
        let classes = ["FileConfigProvider", "DirectoryConfigProvider", "EnvVarConfigProvider"].map(class);
        let mut settings = Settings::from_pairs([
            ("config.providers", "file,dir,env"),
            ("config.providers.file.class", &*classes[0]),
            ("config.providers.dir.class", &*classes[1]),
            ("config.providers.env.class", &*classes[2]),
            ("a.key", value),
        ]);
        for (key, value) in more {
            settings.set(key, value, Origin::Default);
        }
        resolve(&mut settings, &Outside).map_err(|error| error.0)?;
        Ok(settings.get("a.key").unwrap().value.clone())
    }

    #[test]
    fn variables_are_resolved_by_their_providers() {
        for (value, expected) in [
            ("plain", "plain"),
            ("${file:/secrets/db.properties:key}", "from file"),
            ("${file:/secrets/db.properties:dir}", "/gr\u{f6}\u{df}e/\u{1f600}\u{901f}"),
            ("<${dir:/secrets:password}> <${env:MY_NAME}>", "<from directory> <from environment>"),
            ("${file:/secrets/db.properties:absent}", "${file:/secrets/db.properties:absent}"),
            ("${dir:/secrets:absent}", "${dir:/secrets:absent}"),
            ("${dir:/secrets:../etc/passwd}", "${dir:/secrets:../etc/passwd}"),
            ("${env:HIS_NAME} ${env:MY_NAME}", "${env:HIS_NAME} from environment"),
            ("${vault:path:key}", "${vault:path:key}"),
        ] {
            assert_eq!(resolved(value, &[]), Ok(expected.to_owned()), "{value}");
        }
    }

    #[test]
    fn a_file_is_utf8_unless_it_has_a_byte_order_mark() {
        assert_eq!(resolved("${file:/secrets/utf16:k} ${dir:/secrets:utf16}", &[]).unwrap(), "\u{f6} k=\u{f6}");
        for variable in ["${file:/secrets/latin1:k}", "${dir:/secrets:latin1}"] {
            let error = resolved(variable, &[]).unwrap_err();
            assert!(error.contains("latin1") && error.contains("line 2 is not valid UTF-8"), "{error}");
        }
    }

    #[test]
    fn providers_read_only_allowed_sources() {
        let paths = [("config.providers.file.param.allowed.paths", "/secrets")];
        let file = "${file:/secrets/x/../db.properties:key}";
        assert_eq!(resolved(file, &paths).unwrap(), "from file");
        for outside in ["${file:/secrets/../other:key}", "${file:/secrets/link:key}"] {
            assert_eq!(resolved(outside, &paths).unwrap(), outside);
        }
        let names = [("config.providers.env.param.allowlist.pattern", "MY_A.*")];
        assert_eq!(resolved("${env:MY_AGE} ${env:MY_NAME}", &names).unwrap(), "from environment ${env:MY_NAME}");
    }

    #[test]
    fn another_case_does_not_bypass_the_allowlist() {
        let names = [("config.providers.env.param.allowlist.pattern", "(?!MY_SECRET).*")];
        assert_eq!(resolved("${env:MY_age} ${env:MY_secret}", &names).unwrap(), "from environment ${env:MY_secret}");
    }

    #[test]
    fn a_key_of_a_directory_is_a_plain_file_name() {
        assert!(is_file_name(".a.b"));
        assert!(!["", ".", "..", "/", "a/b"].into_iter().any(is_file_name));
        assert_eq!(["C:a", r"..\a", r"\\?\UNC\host\share"].map(is_file_name), [!HAS_DRIVES; 3]);
    }

    #[test]
    fn an_error_does_not_quote_the_file() {
        let error = resolved("${file:/malformed:key}", &[]).unwrap_err();
        assert!(!error.contains("secret") && !error.contains("line"), "{error}");
    }

    #[test]
    fn rejections_match_kafka() {
        for (value, more, text) in [
            ("${file:/gone:key}", None, "Could not read properties from file /gone"),
            ("${env:path:key}", None, "Path is not supported for EnvVarConfigProvider, invalid value 'path'"),
            (
                "x",
                Some(("config.providers.file.class", "com.example.Vault")),
                "Invalid value com.example.Vault for configuration config.providers.file.class: Could not load config provider class or one of its dependencies",
            ),
            ("x", Some(("config.providers.dir.param.allowed.paths", "relative")), "Path relative is not absolute"),
            ("x", Some(("config.providers.dir.param.allowed.paths", "/gone")), "Path /gone does not exist"),
        ] {
            assert_eq!(resolved(value, more.as_slice()), Err(text.to_owned()));
        }
    }

    #[test]
    fn the_colon_of_a_drive_does_not_end_the_path() {
        assert_eq!(join_drive("C", r"\x:key"), Some((r"C:\x".to_owned(), "key")));
        assert_eq!(join_drive("d", "/x:a:b"), Some(("d:/x".to_owned(), "a:b")));
        assert_eq!([join_drive("C", "a:b"), join_drive("ab", "/x:k"), join_drive("C", "/x")], [None, None, None]);
    }
}
