//! `ottla tools --link DIR`: for each tool a link to this program, and a shell script of its name with `.sh`.
//!
//! The names with `.sh` are text, because people give them to a shell: `bash kafka-topics.sh`. A script `exec`s the
//! program, so signals reach it, and `kafka-server-stop` sees the command line that a link gives.

use super::names;
use ottla_os::file::{create_executable, symlink};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

/// Scripts that begin so may be replaced. Later releases know them by these bytes.
const HEADER: &str = "#!/bin/sh\n# Made by `ottla tools --link`, which replaces this file.\n";

/// Links and our own scripts are replaced. Other files are not, for they may be Kafka's scripts.
pub fn make(dir: &Path) -> io::Result<()> {
    let program = std::env::current_exe()?;
    let paths = |name: &str| [dir.join(name), dir.join(format!("{name}.sh"))];
    if let Some(file) = names().flat_map(paths).find(|path| path.exists() && !is_replaceable(path)) {
        return Err(io::Error::other(format!("{} is there already, and is no link", file.display())));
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
    let begins_as_ours = || {
        let mut begin = [0; HEADER.len()];
        File::open(path).and_then(|mut file| file.read_exact(&mut begin)).is_ok() && begin == HEADER.as_bytes()
    };
    path.is_symlink() || (path.is_file() && begins_as_ours())
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}

/// The script prefers the link beside it, because `kafka-server-start -daemon` logs beside the link's directory. There
/// is none if somebody has copied the script, or linked to it.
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
