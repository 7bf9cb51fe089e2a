//! Resolves a `$ref` among the schema, its references, and their subschemas with an `$id`. Nothing is fetched.

use std::collections::HashMap;

use percent_encoding::percent_decode_str;

use super::compile::Draft;
use super::keywords::KeywordError;
use super::node::Id;
use crate::json_text::Json;

/// The longest `$id` or `$ref`, before and after it is joined with its base.
pub(super) const URI_BYTES_MAX: usize = 2048;
const ALL_URI_BYTES_MAX: usize = 4 << 20;

/// A document, or a schema in one that has an `$id`.
pub(super) struct Resource<'a> {
    pub uri: String,
    pub json: &'a Json,
    pub node: Id,
    pub draft: Draft,
    /// The index of the resource for the enclosing document.
    pub document: usize,
}

#[derive(Default)]
pub(super) struct Resources<'a> {
    pub all: Vec<Resource<'a>>,
    /// The references, by their names as given.
    pub named: HashMap<&'a str, usize>,
    pub anchors: HashMap<(usize, &'a str), Id>,
    /// The resources by document and URI, where `None` searches all documents. For a duplicate URI, the first wins.
    by_uri: HashMap<(Option<usize>, String), usize>,
    uri_bytes: usize,
}

pub(super) enum Target<'a> {
    Anchor(Id),
    /// A value in a resource, and the pointer to it.
    Value(usize, &'a Json, String),
}

impl<'a> Resources<'a> {
    pub(crate) fn add_uri(&mut self, resource: usize, uri: String) -> Result<(), KeywordError> {
        self.uri_bytes += uri.len();
        if self.uri_bytes > ALL_URI_BYTES_MAX {
            return Err(KeywordError(format!(
                "all `$id`, each with its base, have more than {ALL_URI_BYTES_MAX} bytes"
            )));
        }
        self.by_uri.entry((Some(self.all[resource].document), uri.clone())).or_insert(resource);
        self.by_uri.entry((None, uri)).or_insert(resource);
        Ok(())
    }

    pub(super) fn find(&self, from: usize, reference: &str) -> Option<Target<'a>> {
        let (address, fragment) = split(reference);
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let here = &self.all[from];
        if address.is_empty() {
            // Fall back to the document. Some generators put an `$id` on every subschema, but use `#` for the root.
            return self.within(from, &fragment).or_else(|| self.within(here.document, &fragment));
        }
        let uri = join(&here.uri, address);
        let by_uri = |document| self.by_uri.get(&(document, uri.clone()));
        let resource = self.named.get(address).or_else(|| by_uri(Some(here.document))).or_else(|| by_uri(None))?;
        self.within(*resource, &fragment)
    }

    fn within(&self, resource: usize, fragment: &str) -> Option<Target<'a>> {
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return self.anchors.get(&(resource, fragment)).copied().map(Target::Anchor);
        }
        let root = self.all[resource].json;
        let find = |pointer: &str| {
            pointer.split('/').skip(1).try_fold(root, |json, step| match json {
                Json::Object(members) => members.get(&step.replace("~1", "/").replace("~0", "~")),
                Json::Array(items) => items.get(step.parse::<usize>().ok()?),
                _ => None,
            })
        };
        // As in Confluent's registry, `$defs` also finds what is in `definitions`.
        let found = find(fragment).or_else(|| find(&format!("/definitions/{}", fragment.strip_prefix("/$defs/")?)));
        // Some schemas write `#/` for the root.
        found.or((fragment == "/").then_some(root)).map(|json| Target::Value(resource, json, fragment.to_owned()))
    }
}

/// Returns the address and the fragment.
pub(super) fn split(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

/// Resolves an address without a fragment by RFC 3986, section 5.2. The base may be relative or empty.
pub(super) fn join(base: &str, address: &str) -> String {
    let (base_scheme, base_host, base_path) = pieces(base);
    match pieces(address) {
        ("", "", "") => base.to_owned(),
        ("", "", path) if path.starts_with('/') => format!("{base_scheme}{base_host}{}", without_dots(path)),
        ("", "", path) => {
            let root = if base_host.is_empty() { "" } else { "/" };
            let folder = base_path.rfind('/').map_or(root, |end| &base_path[..=end]);
            format!("{base_scheme}{base_host}{}", without_dots(&format!("{folder}{path}")))
        }
        ("", host, path) => format!("{base_scheme}{host}{}", without_dots(path)),
        (scheme, host, path) => format!("{scheme}{host}{}", without_dots(path)),
    }
}

/// Returns the scheme, the host and the path, such as `https:`, `//example.com` and `/a/b`.
fn pieces(uri: &str) -> (&str, &str, &str) {
    let colon = uri.find([':', '/', '?']).filter(|&at| uri[at..].starts_with(':'));
    let (scheme, rest) = uri.split_at(colon.map_or(0, |at| at + 1));
    let host_bytes = rest.strip_prefix("//").map_or(0, |behind| 2 + behind.find('/').unwrap_or(behind.len()));
    let (host, path) = rest.split_at(host_bytes);
    (scheme, host, path)
}

fn without_dots(path: &str) -> String {
    let mut kept = Vec::new();
    for step in path.split('/') {
        match (step, kept.last()) {
            (".", _) | ("..", Some(&"")) => {}
            ("..", Some(&last)) if last != ".." => _ = kept.pop(),
            _ => kept.push(step),
        }
    }
    kept.join("/")
}
