//! Environment variables. Windows ignores the case of their names.

const IGNORES_CASE: bool = cfg!(windows);

/// The variable with the user's home directory.
pub const HOME: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };
/// The variable with the user's name.
pub const USER: &str = if cfg!(windows) { "USERNAME" } else { "USER" };

/// Returns the variables of this process that are valid Unicode. If the system ignores case, names are in upper case.
pub fn variables() -> Vec<(String, String)> {
    let all =
        std::env::vars_os().map(|(name, value)| (if IGNORES_CASE { name.to_ascii_uppercase() } else { name }, value));
    all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))).collect()
}

/// Returns `name` in the case in which this process has that variable, or unchanged if it has none.
pub fn stored_name(name: &str) -> String {
    let mut names = std::env::vars_os().filter_map(|(own, _)| own.into_string().ok());
    names.find(|own| is_same_name(own, name)).unwrap_or_else(|| name.to_owned())
}

/// Whether two names refer to the same variable.
pub fn is_same_name(one: &str, other: &str) -> bool {
    if IGNORES_CASE { one.eq_ignore_ascii_case(other) } else { one == other }
}
