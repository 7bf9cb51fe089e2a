//! Finds a schema's imports among its references and the well-known files, and links each file after its own imports.
//!
//! As in Confluent's registry, an import that is not found does no harm until a type of it is used. Files such as
//! `gogoproto/gogo.proto` only declare options.

use std::collections::{HashMap, HashSet};

use prost_types::FileDescriptorProto;

use super::pool::{Files, Pool};
use super::{Referenced, link, well_known};
use crate::Invalid;

/// Builds the pool, and completes `file` as protoc would, with full names for example.
pub(super) fn link(file: &mut FileDescriptorProto, references: &[Referenced<'_>]) -> Result<Pool, Invalid> {
    let texts: HashMap<&str, &str> = references.iter().map(|reference| (reference.name, reference.text)).collect();
    let mut pool = Pool::default();
    // Maps each visited file to the files that importing it makes visible, or to `None` until it is linked.
    let mut exports: HashMap<String, Option<Files>> = HashMap::new();
    let mut waiting = vec![(String::new(), std::mem::take(file), 0)];
    let mut index = 0;
    while let Some((path, mut current, next)) = waiting.pop() {
        let Some(import) = current.dependency.get(next).cloned() else {
            let exported = link_one(&mut pool, &mut current, index, &exports);
            if waiting.is_empty() {
                exported?;
                *file = current;
            } else {
                exports.insert(path.clone(), Some(exported.map_err(|why| inside(&path, why))?));
                index += 1;
            }
            continue;
        };
        waiting.push((path, current, next + 1));
        match exports.get(&import) {
            Some(Some(_)) => continue,
            Some(None) => return Err(Invalid(format!("\"{import:.300}\" imports itself"))),
            None if exports.len() + 1 == Files::MAX => {
                return Err(Invalid(format!("the schema imports more than {} files", Files::MAX - 1)));
            }
            None => {}
        }
        let imported = match texts.get(import.as_str()) {
            Some(text) => super::text::parse(text).map_err(|why| inside(&import, why))?,
            None if let Some(file) = well_known::file(&import) => file,
            None => {
                pool.missing_imports.insert(import);
                continue;
            }
        };
        exports.insert(import.clone(), None);
        waiting.push((import, imported, 0));
    }
    Ok(pool)
}

/// Leaves out the imports that are missing or repeated, with which no client could load the descriptor.
pub(crate) fn retain_loadable(file: &mut FileDescriptorProto, pool: &Pool) {
    let mut new_positions: HashMap<String, i32> = HashMap::new();
    let paths = std::mem::take(&mut file.dependency);
    for path in paths.iter().filter(|path| !pool.missing_imports.contains(*path)) {
        if !new_positions.contains_key(path) {
            new_positions.insert(path.clone(), file.dependency.len() as i32);
            file.dependency.push(path.clone());
        }
    }
    for positions in [&mut file.public_dependency, &mut file.weak_dependency] {
        let moved = |&position: &i32| new_positions.get(paths.get(position as usize)?).copied();
        *positions = positions.iter().filter_map(moved).collect();
    }
}

fn link_one(
    pool: &mut Pool,
    file: &mut FileDescriptorProto,
    index: usize,
    exports: &HashMap<String, Option<Files>>,
) -> Result<Files, Invalid> {
    let mut visible = Files::of(index);
    let mut exported = Files::of(index);
    let public: HashSet<i32> = file.public_dependency.iter().copied().collect();
    for (import, position) in file.dependency.iter().zip(0..) {
        let files = exports.get(import).copied().flatten().unwrap_or_default();
        visible.add(&files);
        if public.contains(&position) {
            exported.add(&files);
        }
    }
    link::file(pool, file, index, visible)?;
    Ok(exported)
}

fn inside(path: &str, why: Invalid) -> Invalid {
    Invalid(format!("in the import \"{path:.300}\": {why}"))
}
