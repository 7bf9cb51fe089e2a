//! `ottla tools --link DIR` on Windows, where links need a privilege: creates a `.bat` file for each tool.
//!
//! The files contain only ASCII, because `cmd.exe` decodes them in the code page of whichever console runs them.

use super::{SERVER_START, names};
use std::path::Path;
use std::{fs, io};

/// Marks a generated file, which may be replaced. Do not change it: later releases look for these bytes.
const HEADER: &str = "@echo off\r\nrem Made by `ottla tools --link`, which replaces this file.\r\n";
/// Holds a copy of the program if no ASCII path leads to the original.
const COPY_DIR: &str = ".ottla";

/// Creates the files in `dir`. It replaces generated files, but no others, which may be Kafka's own.
pub(super) fn make(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let path_of = |name: &str| dir.join(format!("{name}.bat"));
    let is_generated = |path: &Path| fs::read(path).is_ok_and(|bytes| bytes.starts_with(HEADER.as_bytes()));
    if let Some(file) = names().map(path_of).find(|path| path.exists() && !is_generated(path)) {
        return Err(io::Error::other(format!(
            "{} already exists, and was not created by this command",
            file.display()
        )));
    }
    fs::create_dir_all(&dir)?;
    let program = std::env::current_exe()?;
    let reference = reference_to(&program, &dir).map_or_else(|| copy(&program, &dir), Ok)?;
    names().try_for_each(|name| fs::write(path_of(name), text(&reference, name)))
}

/// Returns how a batch file in `dir` can name `program`: by its absolute path, or else relative to the file.
fn reference_to(program: &Path, dir: &Path) -> Option<String> {
    let escaped = |path: &Path| path.to_str().filter(|text| text.is_ascii()).map(|text| text.replace('%', "%%"));
    escaped(program).or_else(|| {
        let (levels, rest) =
            dir.ancestors().enumerate().find_map(|(levels, base)| Some((levels, program.strip_prefix(base).ok()?)))?;
        Some(format!("%~dp0{}{}", r"..\".repeat(levels), escaped(rest)?))
    })
}

/// Copies the program below `dir`, and returns the reference to the copy.
fn copy(program: &Path, dir: &Path) -> io::Result<String> {
    let place = dir.join(COPY_DIR);
    fs::create_dir_all(&place)?;
    fs::copy(program, place.join("ottla.exe"))?;
    eprintln!(
        "ottla: the path {} is not ASCII, so the batch files use a copy in {}; repeat this command after an upgrade",
        program.display(),
        place.display()
    );
    Ok(format!(r"%~dp0{COPY_DIR}\ottla.exe"))
}

/// Delayed expansion is disabled because it would remove `!` from the path and the arguments.
fn text(reference: &str, name: &str) -> String {
    let log_dir = if name == SERVER_START { "if not defined LOG_DIR set \"LOG_DIR=%~dp0..\\logs\"\r\n" } else { "" };
    format!(
        "{HEADER}setlocal DisableDelayedExpansion\r\n{log_dir}\"{reference}\" {name} %*\r\nexit /b %errorlevel%\r\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_named_in_ascii_with_percent_signs_doubled() {
        let reference = |program: &str| reference_to(Path::new(program), Path::new("/José/kafka/bin"));
        assert_eq!(reference("/100% a/ottla.exe").as_deref(), Some("/100%% a/ottla.exe"));
        assert_eq!(reference("/José/ottla.exe").as_deref(), Some(r"%~dp0..\..\ottla.exe"));
        assert_eq!(reference("/Zoë/ottla.exe"), None);
    }
}
