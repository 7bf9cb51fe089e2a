//! The data directory of a node without a properties file, and of `ottla cluster`.
//!
//! It is in the user's state directory, or else the image's volume, for which the image's scripts follow the same rule
//! (`storage.sh`). Data that an earlier release has left in the temporary directory is moved there.

use super::relocation::{self, Relocation};
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_os::file::{claim_private_dir, is_lasting_mount, is_writable};
use ottla_os::locations::{Owner, STATE_DIR_VARIABLE, owner, state_dir};
use ottla_storage::log_dirs::meta_properties::META_PROPERTIES;
use ottla_storage::log_dirs::names::log_dir_name;
use std::path::{Path, PathBuf};
use std::{fmt, io};

/// Whose directory it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Node,
    Cluster,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Node => "ottla-logs",
            Kind::Cluster => "ottla-cluster",
        }
    }

    /// The option that chooses another directory, up to its value.
    fn option(self) -> &'static str {
        match self {
            Kind::Node => "--override log.dirs=",
            Kind::Cluster => "--dir ",
        }
    }

    fn has_data(self, dir: &Path) -> bool {
        match self {
            // A directory that has lost its `meta.properties` must not be left behind either.
            Kind::Node => {
                [META_PROPERTIES, &log_dir_name(CLUSTER_METADATA_TOPIC, 0)].iter().any(|it| dir.join(it).exists())
            }
            Kind::Cluster => dir.join("node-1").exists(),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum DefaultDirError {
    #[error(
        "There is no default data directory, because this user has no home directory. Set {STATE_DIR_VARIABLE}, or use \
         {}DIRECTORY or --ephemeral.",
        .0.option()
    )]
    NoHome(Kind),
    #[error(
        "{} cannot be the data directory, because a path in log.dirs must be UTF-8 and must have no comma. Set \
         {STATE_DIR_VARIABLE} to another directory, or use {}DIRECTORY or --ephemeral.",
        path.display(), kind.option()
    )]
    InvalidPath { kind: Kind, path: PathBuf },
    #[error(
        "Both {} and {} contain data. Delete the one that you do not need, or choose one with {}DIRECTORY.",
        path.display(), temporary.display(), kind.option()
    )]
    TwoWithData { kind: Kind, path: PathBuf, temporary: PathBuf },
    #[error(
        "The data in {1} is on a mounted volume, and the default directory is now {0}. Move the data there, or keep it \
         in place with {2}{1}.",
        path.display(), temporary.display(), kind.option()
    )]
    OnVolume { kind: Kind, path: PathBuf, temporary: PathBuf },
    #[error(
        "Cannot move the data from {1} to {0}: {source}. Nothing is lost. Fix that and start again, or use {2}{1}.",
        path.display(), temporary.display(), kind.option()
    )]
    NotMoved { kind: Kind, path: PathBuf, temporary: PathBuf, source: relocation::Error },
    #[error("{} cannot be used: {source}. Choose another one: {}DIRECTORY", path.display(), kind.option())]
    Unusable { kind: Kind, path: PathBuf, source: io::Error },
}

/// Reports that [`DefaultDir::claim`] has moved the data.
#[derive(Debug)]
pub struct Moved {
    from: PathBuf,
    to: PathBuf,
}

impl fmt::Display for Moved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Moved the data from {} to {}, where it survives a reboot", self.from.display(), self.to.display())
    }
}

#[derive(Debug)]
pub struct DefaultDir {
    kind: Kind,
    path: PathBuf,
    /// The directory of the same name in the temporary directory. `None` if somebody has provided `path`, which is then
    /// used as it is.
    temporary: Option<PathBuf>,
}

impl DefaultDir {
    /// Finds the directory, and changes nothing. `volume` is the image's volume, if the process runs in the image.
    pub fn find(kind: Kind, volume: Option<&str>) -> Result<DefaultDir, DefaultDirError> {
        let temporary = std::env::temp_dir().join(kind.name());
        let provided = |path| Ok(DefaultDir { kind, path, temporary: None });
        let is_mounted = temporary.exists() && is_lasting_mount(&temporary.to_string_lossy());
        if let Some(volume) = volume.map(Path::new) {
            let path = if kind == Kind::Node { volume.to_owned() } else { volume.join(kind.name()) };
            return match (kind.has_data(&path), kind.has_data(&temporary)) {
                (true, true) => Err(DefaultDirError::TwoWithData { kind, path, temporary }),
                (false, has_data) if has_data || is_mounted => provided(temporary),
                _ => provided(path),
            };
        }
        // In the shared temporary directory, only root can remove root's entry.
        let is_roots = owner(&temporary) == Some(Owner::Root) && kind.has_data(&temporary) && is_writable(&temporary);
        if is_mounted || is_roots {
            return provided(temporary);
        }
        let path = state_dir().ok_or(DefaultDirError::NoHome(kind))?.join(kind.name());
        if path.to_str().is_none_or(|text| text.contains(',')) {
            return Err(DefaultDirError::InvalidPath { kind, path });
        }
        let is_same = temporary == path
            || temporary.canonicalize().is_ok_and(|it| path.canonicalize().is_ok_and(|own| own == it));
        Ok(DefaultDir { kind, temporary: Some(if is_same { path.clone() } else { temporary }), path })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Makes the directory ready for use. Outside the image, it is private to the user.
    pub fn claim(&self) -> Result<Option<Moved>, DefaultDirError> {
        let (kind, path) = (self.kind, self.path.clone());
        let unusable = |source| DefaultDirError::Unusable { kind, path: path.clone(), source };
        let Some(temporary) = &self.temporary else {
            // A container's data may later be opened under another user id.
            return std::fs::create_dir_all(&path).map(|()| None).map_err(unusable);
        };
        let moved = if *temporary == path { None } else { self.take_over(temporary)? };
        claim_private_dir(&path).map(|()| moved).map_err(unusable)
    }

    fn take_over(&self, temporary: &Path) -> Result<Option<Moved>, DefaultDirError> {
        let (kind, paths) = (self.kind, || (self.path.clone(), temporary.to_owned()));
        let not_moved = |source| {
            let (path, temporary) = paths();
            DefaultDirError::NotMoved { kind, path, temporary, source }
        };
        let relocation = Relocation { from: temporary, to: &self.path };
        relocation.finish_interrupted().map_err(not_moved)?;
        // Another user's directory is not this user's data, and may have been put there to be taken for it.
        if owner(temporary) != Some(Owner::ThisUser) || !kind.has_data(temporary) {
            return Ok(None);
        }
        let (path, temporary) = paths();
        if kind.has_data(&path) {
            return Err(DefaultDirError::TwoWithData { kind, path, temporary });
        }
        // In a container, the mount outlives the home directory, so the move could lose the data.
        if temporary.parent().is_some_and(|parent| is_lasting_mount(&parent.to_string_lossy())) {
            return Err(DefaultDirError::OnVolume { kind, path, temporary });
        }
        relocation.run().map_err(not_moved)?;
        Ok(Some(Moved { from: temporary, to: path }))
    }
}
