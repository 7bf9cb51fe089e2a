//! Keeps the tests away from the developer's cloud credentials and from real services, even if the code under test
//! falls back to a default.

use ottla_security::http::Url;
use std::process::Command;

const MARK: &str = "OTTLA_TEST_IS_ISOLATED";
const PREFIXES: [&str; 4] = ["AWS_", "AZURE_", "GOOGLE_", "IDENTITY_"];

/// Fails the test unless `url` belongs to a mock. A proxy would not do, because metadata addresses bypass it.
pub(crate) fn assert_is_mock(url: &Url) {
    let host = url.host_str().unwrap_or_default();
    assert!(host == "127.0.0.1" || host.ends_with(".invalid"), "a test must not contact {host}");
}

/// Runs `test` in a child process and returns true, or returns false in that child. The child has an empty home
/// directory and no cloud's variables except `variables`, because the libraries read some from the process.
pub(crate) fn ran_in_child(test: impl Fn(), variables: &[(&str, &str)]) -> bool {
    if std::env::var_os(MARK).is_some() {
        return false;
    }
    let name = std::any::type_name_of_val(&test).split_once("::").unwrap().1;
    let (mut child, home) = (Command::new(std::env::current_exe().unwrap()), tempfile::tempdir().unwrap());
    for (name, _) in ottla_os::environment::variables() {
        if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            child.env_remove(name);
        }
    }
    child.env("HOME", home.path()).env(ottla_os::environment::HOME, home.path()).env(MARK, "1");
    let output = child.envs(variables.iter().copied()).args(["--exact", name]).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && text.contains(" 1 passed"), "{text}");
    true
}
