//! Finds the files that a schema imports, among its references and the well-known ones, and links each behind its own.

use std::collections::{HashMap, HashSet};

use prost_types::FileDescriptorProto;

use super::pool::{Files, Pool};
use super::{Referenced, link, well_known};
use crate::Invalid;

/// Also gives `file` full names, and what else protoc would add to it.
pub fn link(file: &mut FileDescriptorProto, references: &[Referenced<'_>]) -> Result<Pool, Invalid> {
    let texts: HashMap<&str, &str> = references.iter().map(|reference| (reference.name, reference.text)).collect();
    let mut pool = Pool::default();
    // For each file that was begun: once it is linked, the files that importing it makes visible.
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
            None => well_known::file(&import)
                .ok_or_else(|| Invalid(format!("the import \"{import:.300}\" needs a reference with that name")))?,
        };
        exports.insert(import.clone(), None);
        waiting.push((import, imported, 0));
    }
    Ok(pool)
}

fn link_one(
    pool: &mut Pool,
    file: &mut FileDescriptorProto,
    index: usize,
    exports: &HashMap<String, Option<Files>>,
) -> Result<Files, Invalid> {
    let (mut sees, mut exported) = (Files::of(index), Files::of(index));
    let public: HashSet<i32> = file.public_dependency.iter().copied().collect();
    let mut imported = HashSet::new();
    for (import, position) in file.dependency.iter().zip(0..) {
        if !imported.insert(import) {
            return Err(Invalid(format!("\"{import:.300}\" is imported twice")));
        }
        let files = exports.get(import).copied().flatten().unwrap_or_default();
        sees.add(&files);
        if public.contains(&position) {
            exported.add(&files);
        }
    }
    link::file(pool, file, index, sees)?;
    Ok(exported)
}

fn inside(path: &str, why: Invalid) -> Invalid {
    Invalid(format!("in the import \"{path:.300}\": {why}"))
}
