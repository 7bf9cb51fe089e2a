//! Who may read all metrics of a secured node without being one of its users.
//!
//! The admin listener has no TLS, and many nodes have no passwords at all. So a scraper can get a token of its own,
//! which opens nothing but `/metrics`.

use ottla_config::ConfigError;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use tracing::warn;

const LOGGER: &str = "kafka.server.KafkaRaftServer";
const TOKEN_VARIABLE: &str = "OTTLA_METRICS_TOKEN_FILE";
/// Wrong tokens are not delayed, so a token must be too long to guess.
const TOKEN_LENGTH_MIN: usize = 16;

#[derive(Debug)]
pub struct Scrapers {
    token_file: Option<PathBuf>,
    admits_all: AtomicBool,
}

impl Scrapers {
    /// Checks the token file, if the environment names one. This call blocks.
    pub(super) fn new(environment: &[(String, String)]) -> Result<Scrapers, ConfigError> {
        let given = environment.iter().find(|(name, value)| name == TOKEN_VARIABLE && !value.is_empty());
        let token_file = given.map(|(_, path)| PathBuf::from(path));
        token_file.as_deref().map(read_token).transpose()?;
        Ok(Scrapers { token_file, admits_all: AtomicBool::new(false) })
    }

    /// Lets every scraper read all metrics, unless a token was given.
    pub fn admit_all_by_default(&self) {
        self.admits_all.store(self.token_file.is_none(), Ordering::Relaxed);
    }

    pub fn admits_all(&self) -> bool {
        self.admits_all.load(Ordering::Relaxed)
    }

    /// Reads the file each time, so that a token can be replaced without a restart. This call blocks.
    pub fn has_token(&self, given: &str) -> bool {
        let Some(path) = &self.token_file else { return false };
        let token = read_token(path).inspect_err(|error| warn!(target: LOGGER, "A scrape was rejected: {error}"));
        token.is_ok_and(|token| ottla_security::is_equal(token.as_bytes(), given.as_bytes()))
    }
}

fn read_token(path: &Path) -> Result<String, ConfigError> {
    let invalid = |why: String| ConfigError(format!("{TOKEN_VARIABLE} is {}, which {why}", path.display()));
    let content = std::fs::read(path).and_then(|bytes| Ok(ottla_base::text::decode(&bytes)?));
    let content = content.map_err(|error| invalid(format!("cannot be read: {error}")))?;
    let token = content.trim();
    if token.len() < TOKEN_LENGTH_MIN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(invalid(format!(
            "must contain one token of at least {TOKEN_LENGTH_MIN} ASCII characters without spaces, such as the \
             output of `ottla random-uuid`"
        )));
    }
    Ok(token.to_owned())
}
