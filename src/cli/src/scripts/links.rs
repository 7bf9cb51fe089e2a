//! `ottla tools --link DIR` creates two files for each tool: a link to this program, and a `.sh` wrapper script.
//!
//! The `.sh` files are real scripts, because people run `bash kafka-topics.sh`. Each one `exec`s the program, so that
//! signals reach it and `kafka-server-stop` sees the same command line as with a link.

use super::names;
use ottla_os::file::{create_executable, symlink};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

/// Marks a generated script, which may be replaced. Do not change it: later releases look for these bytes.
const HEADER: &str = "#!/bin/sh\n# Made by `ottla tools --link`, which replaces this file.\n";

/// Creates the files in `dir`. It replaces links and generated scripts, but no other files, which may be Kafka's own.
pub(super) fn make(dir: &Path) -> io::Result<()> {
    let program = std::env::current_exe()?;
    let paths = |name: &str| [dir.join(name), dir.join(format!("{name}.sh"))];
    if let Some(file) = names().flat_map(paths).find(|path| path.exists() && !is_replaceable(path)) {
        return Err(io::Error::other(format!("{} already exists, and is not a link", file.display())));
    }
    fs::create_dir_all(dir)?;
    // An image without a shell can run links only.
    let has_shell = Path::new("/bin/sh").exists();
    for name in names() {
        let [link, script] = paths(name);
        remove(&link)?;
        symlink(&program, &link)?;
        remove(&script)?;
        if has_shell {
            create_executable(&script)?.write_all(&text(&program, name))?;
        } else {
            symlink(&program, &script)?;
        }
    }
    Ok(())
}

fn is_replaceable(path: &Path) -> bool {
    let has_header = || {
        let mut begin = [0; HEADER.len()];
        File::open(path).and_then(|mut file| file.read_exact(&mut begin)).is_ok() && begin == HEADER.as_bytes()
    };
    path.is_symlink() || (path.is_file() && has_header())
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}

/// Returns the wrapper script. It prefers the link in its own directory, because `kafka-server-start -daemon` derives
/// its log directory from that path. The link is missing if the script was copied or linked elsewhere.
fn text(program: &Path, name: &str) -> Vec<u8> {
    let parts: Vec<&[u8]> = program.as_os_str().as_encoded_bytes().split(|byte| *byte == b'\'').collect();
    let quoted = parts.join(br"'\''".as_slice());
    let rest = format!(
        r#"case $0 in */*) link=${{0%/*}}/{name} ;; *) link=./{name} ;; esac
if [ "$link" -ef "$program" ]; then exec "$link" "$@"; fi
exec "$program" {name} "$@"
"#
    );
    [HEADER.as_bytes(), b"program='", &quoted, b"'\n", rest.as_bytes()].concat()
}
