//! Compiles JSON documents into the graph. The compiler works from queues, so chains of `$ref` take no stack.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::keywords::{KeywordError, Keywords, invalid_value};
use super::node::{ANYTHING, Graph, Id, Node, ROOT, Union, step};
use super::resolve::{self, Resource, Resources, Target, URI_BYTES_MAX};
use super::structural::spellings::Unportable;
use super::{clipped, pattern, quoted, unevaluated};
use crate::Invalid;
use crate::json_text::{Json, Keys};
use crate::memory::Memory;

/// Bounds the memory of a schema with its references.
const SUBSCHEMAS_MAX: usize = 100_000;
/// The memory of a subschema in the growing graph, and in the compiler's maps and queues.
const SUBSCHEMA_BYTES: usize = 2 * size_of::<Node>() + 256;

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Draft {
    Four,
    Six,
    Seven,
    Year2019,
    Year2020,
}

impl Draft {
    pub(super) fn of(json: &Json) -> Option<Draft> {
        let Json::Object(members) = json else { return None };
        let uri = members.get("$schema")?.as_str()?;
        match resolve::split(uri).0.split_once("://json-schema.org/")?.1 {
            "draft-04/schema" => Some(Draft::Four),
            "draft-06/schema" => Some(Draft::Six),
            "draft-07/schema" => Some(Draft::Seven),
            "draft/2019-09/schema" => Some(Draft::Year2019),
            "draft/2020-12/schema" => Some(Draft::Year2020),
            _ => None,
        }
    }
}

/// Returns the graph, and the keyword of a dynamic reference that has several possible targets, if there is one.
pub(super) fn compile<'a>(
    root: &'a Json,
    references: &'a [(String, Json)],
    memory: &mut Memory,
) -> Result<(Graph, Option<&'static str>), Invalid> {
    let mut compiler = Compiler::of(root, references, memory)?;
    let dynamic = compiler.resolve()?;
    *memory = compiler.memory;
    let mut graph = compiler.graph;
    reject_loops(&graph)?;
    unevaluated::rewrite(&mut graph);
    graph.nodes.shrink_to_fit();
    Ok((graph, dynamic))
}

/// The target of each subschema that has a reference, by the address of that subschema.
pub(super) type Links<'a> = HashMap<*const Json, Link<'a>>;

#[derive(Clone, Copy)]
pub(super) struct Link<'a> {
    pub target: &'a Json,
    /// Whether the target is in one of the referenced documents.
    pub is_in_reference: bool,
}

/// Resolves the references of a schema that has already been compiled once.
pub(super) fn links<'a>(
    root: &'a Json,
    references: &'a [(String, Json)],
    memory: &mut Memory,
) -> Result<Links<'a>, Invalid> {
    let mut compiler = Compiler::of(root, references, memory)?;
    compiler.resolve()?;
    *memory = compiler.memory;
    let sources = &compiler.sources;
    let link = |&(from, to): &(Id, Id)| Some((std::ptr::from_ref(sources.get(&from)?.target), *sources.get(&to)?));
    Ok(compiler.resolved.iter().filter_map(link).collect())
}

#[derive(Default)]
struct Compiler<'a> {
    graph: Graph,
    memory: Memory,
    resources: Resources<'a>,
    /// Nodes by the address of their JSON value, so that all references to a value lead to one node.
    ids: HashMap<*const Json, Id>,
    unread: VecDeque<(Location, &'a Json)>,
    /// References that are still to be resolved, with the keyword and its value.
    unresolved: VecDeque<(Location, &'static str, &'a str)>,
    /// The nodes with a reference, and their targets.
    resolved: Vec<(Id, Id)>,
    sources: HashMap<Id, Link<'a>>,
    /// The number of definitions of each dynamic anchor. `$recursiveAnchor` has the empty name.
    dynamic_anchors: HashMap<&'a str, usize>,
}

#[derive(Clone, Copy)]
struct Location {
    node: Id,
    resource: usize,
}

impl<'a> Compiler<'a> {
    /// Reads all documents, without resolving their references.
    fn of(root: &'a Json, references: &'a [(String, Json)], memory: &mut Memory) -> Result<Compiler<'a>, Invalid> {
        let nodes = vec![Node::default(), Node::nothing()];
        let graph = Graph { nodes, places: vec![(None, "#".to_owned()); ROOT] };
        let mut compiler = Compiler { graph, memory: std::mem::take(memory), ..Compiler::default() };
        compiler.document("", root, Draft::Seven)?;
        for (name, json) in references {
            compiler.document(resolve::split(name).0, json, Draft::of(root).unwrap_or(Draft::Seven))?;
        }
        Ok(compiler)
    }

    fn document(&mut self, name: &'a str, json: &'a Json, default: Draft) -> Result<(), Invalid> {
        let resource = self.resources.all.len();
        let node = self.add(None, format!("{}#", clipped(name))).map_err(|KeywordError(why)| Invalid(why))?;
        let uri = resolve::join(self.resources.all.first().map_or("", |root| &root.uri), name);
        let uri = check_uri_length(uri).map_err(|why| self.rejection(node, why))?;
        let draft = Draft::of(json).unwrap_or(default);
        self.resources.all.push(Resource { uri: uri.clone(), json, node, draft, document: resource });
        self.resources.add_uri(resource, uri).map_err(|why| self.rejection(node, why))?;
        self.resources.named.entry(name).or_insert(resource);
        self.ids.insert(json, node);
        self.unread.push_back((Location { node, resource }, json));
        self.read_all()
    }

    fn resolve(&mut self) -> Result<Option<&'static str>, Invalid> {
        let mut dynamic = None;
        while let Some((at, keyword, reference)) = self.unresolved.pop_front() {
            let target = match self.resources.find(at.resource, reference) {
                Some(Target::Anchor(node)) => Ok(node),
                Some(Target::Value(resource, json, pointer)) => {
                    self.child(Location { node: self.resources.all[resource].node, resource }, clipped(&pointer), json)
                }
                None => Err(KeywordError(format!(
                    "`{keyword}` is {}, which is neither in the schema nor in one of its references; nothing is fetched",
                    quoted(reference)
                ))),
            };
            let target = target.map_err(|why| self.rejection(at.node, why))?;
            self.read_all()?;
            self.graph.nodes[at.node].parts.push(target);
            self.resolved.push((at.node, target));
            if keyword != "$ref"
                && self.dynamic_anchors.get(resolve::split(reference).1).is_some_and(|&count| count > 1)
            {
                dynamic = Some(keyword);
            }
        }
        Ok(dynamic)
    }

    fn read_all(&mut self) -> Result<(), Invalid> {
        while let Some((at, json)) = self.unread.pop_front() {
            let is_in_reference = self.resources.all[at.resource].document != 0;
            self.sources.insert(at.node, Link { target: json, is_in_reference });
            self.graph.nodes[at.node] = self.read(at, json).map_err(|why| self.rejection(at.node, why))?;
        }
        Ok(())
    }

    fn read(&mut self, at: Location, json: &'a Json) -> Result<Node, KeywordError> {
        let members = match json {
            Json::Object(members) => members,
            Json::Bool(true) => return Ok(Node::default()),
            Json::Bool(false) => return Ok(Node::nothing()),
            _ => {
                let value = clipped(&json.print(Keys::AsWritten));
                return Err(KeywordError(format!("{value} is not a schema: it must be an object, true or false")));
            }
        };
        let keywords = Keywords { members, draft: self.resources.all[at.resource].draft };
        // Up to draft 7, the siblings of a `$ref` are ignored.
        let is_only_reference = keywords.draft <= Draft::Seven && members.contains_key("$ref");
        let at = if is_only_reference && self.resources.all[at.resource].node != at.node {
            at
        } else {
            self.identify(at, keywords, json)?
        };
        let keywords = Keywords { members, draft: self.resources.all[at.resource].draft };
        for keyword in ["$ref", "$recursiveRef", "$dynamicRef"] {
            if let Some(reference) = keywords.string(keyword)? {
                self.unresolved.push_back((at, keyword, check_uri_length(reference)?));
            }
        }
        self.map(at, keywords, "definitions")?;
        self.map(at, keywords, "$defs")?;
        let mut node = Node { has_default: members.contains_key("default"), ..Node::default() };
        if !is_only_reference {
            // A `$ref` can lead into such a value, so that a part of the text is copied once for each level.
            let copied = ["default", "enum", "const", "required"].iter().filter_map(|keyword| members.get(*keyword));
            self.memory.add(copied.map(Json::memory_bytes).sum()).map_err(|why| KeywordError(why.0))?;
            node.limits = keywords.limits()?;
            node.unportable = Unportable::of(keywords);
            if keywords.draft <= Draft::Seven {
                let is_known = |format: &&str| keywords.draft == Draft::Seven || !matches!(*format, "date" | "time");
                node.format = keywords.string("format")?.filter(is_known).map(str::to_owned);
                node.default = members.get("default").map(|default| default.print(Keys::AsWritten));
            }
            node.is_connect_bytes = matches!(members.get("connect.type"), Some(Json::String(kind)) if kind == "bytes");
            self.read_combinations(at, keywords, &mut node)?;
            self.read_object(at, keywords, &mut node)?;
            self.read_array(at, keywords, &mut node)?;
        }
        Ok(node)
    }

    /// Registers the names by which a schema can be referred to. An `$id` makes it a resource of its own.
    fn identify(&mut self, mut at: Location, keywords: Keywords<'a>, json: &'a Json) -> Result<Location, KeywordError> {
        keywords.string("$schema")?;
        let (address, anchor) = resolve::split(keywords.string("$id")?.or(keywords.string("id")?).unwrap_or_default());
        if !address.is_empty() {
            let outer = &mut self.resources.all[at.resource];
            let uri = check_uri_length(resolve::join(&outer.uri, address))?;
            if outer.node == at.node {
                outer.uri = uri.clone();
            } else {
                let draft = Draft::of(json).unwrap_or(outer.draft);
                let document = outer.document;
                at.resource = self.resources.all.len();
                self.resources.all.push(Resource { uri: uri.clone(), json, node: at.node, draft, document });
            }
            self.resources.add_uri(at.resource, uri)?;
        }
        let dynamic = keywords.string("$dynamicAnchor")?;
        let anchors = [Some(anchor).filter(|anchor| !anchor.is_empty()), keywords.string("$anchor")?, dynamic];
        for anchor in anchors.into_iter().flatten() {
            self.resources.anchors.entry((at.resource, anchor)).or_insert(at.node);
        }
        if let Some(name) = dynamic.or(keywords.flag("$recursiveAnchor")?.then_some("")) {
            *self.dynamic_anchors.entry(name).or_default() += 1;
        }
        Ok(at)
    }

    fn read_combinations(&mut self, at: Location, keywords: Keywords<'a>, node: &mut Node) -> Result<(), KeywordError> {
        for keyword in ["allOf", "anyOf", "oneOf"] {
            let Some(value) = keywords.get(keyword) else { continue };
            let branches = self.list(at, keywords, keyword)?;
            if branches.is_empty() {
                return Err(invalid_value(keyword, value, "an array of at least one schema"));
            } else if keyword == "allOf" {
                node.parts.extend(branches);
            } else {
                let union = self.add(Some(at.node), format!("/{keyword}"))?;
                self.graph.nodes[union].union = Some(Union { keyword, branches });
                node.parts.push(union);
            }
        }
        node.not = self.single(at, keywords, "not")?;
        let then = self.single(at, keywords, "then")?.unwrap_or(ANYTHING);
        let otherwise = self.single(at, keywords, "else")?.unwrap_or(ANYTHING);
        node.condition = self.single(at, keywords, "if")?.map(|test| [test, then, otherwise]);
        Ok(())
    }

    fn read_object(&mut self, at: Location, keywords: Keywords<'a>, node: &mut Node) -> Result<(), KeywordError> {
        node.properties = self.map(at, keywords, "properties")?;
        node.pattern_properties = self.map(at, keywords, "patternProperties")?;
        if let Some(text) = node.pattern_properties.keys().find(|text| !pattern::is_balanced(text)) {
            return Err(KeywordError(format!(
                "`patternProperties` has {}, which is not a regular expression",
                quoted(text)
            )));
        }
        node.additional_properties = self.single(at, keywords, "additionalProperties")?;
        node.unevaluated_properties = self.single(at, keywords, "unevaluatedProperties")?;
        node.property_names = self.single(at, keywords, "propertyNames")?;
        node.dependent_schemas = self.map(at, keywords, "dependentSchemas")?;
        for (name, json) in keywords.entries("dependencies")?.filter(|(_, json)| !matches!(json, Json::Array(_))) {
            node.dependent_schemas.insert(name.clone(), self.child(at, step("dependencies", name), json)?);
        }
        Ok(())
    }

    fn read_array(&mut self, at: Location, keywords: Keywords<'a>, node: &mut Node) -> Result<(), KeywordError> {
        let (tuple, rest) = match keywords.get("items") {
            Some(items @ Json::Array(_)) if keywords.draft == Draft::Year2020 => {
                return Err(invalid_value("items", items, "a schema; draft 2020-12 has `prefixItems` for tuples"));
            }
            Some(Json::Array(_)) => ("items", "additionalItems"),
            _ => ("prefixItems", "items"),
        };
        node.tuple = self.list(at, keywords, tuple)?;
        node.items = self.single(at, keywords, rest)?;
        node.contains = self.single(at, keywords, "contains")?;
        node.unevaluated_items = self.single(at, keywords, "unevaluatedItems")?;
        Ok(())
    }

    fn single(&mut self, at: Location, keywords: Keywords<'a>, keyword: &str) -> Result<Option<Id>, KeywordError> {
        keywords.get(keyword).map(|json| self.child(at, format!("/{keyword}"), json)).transpose()
    }

    fn list(&mut self, at: Location, keywords: Keywords<'a>, keyword: &str) -> Result<Vec<Id>, KeywordError> {
        let items = keywords.array(keyword)?.unwrap_or_default().iter().enumerate();
        items.map(|(index, json)| self.child(at, format!("/{keyword}/{index}"), json)).collect()
    }

    fn map(
        &mut self,
        at: Location,
        keywords: Keywords<'a>,
        keyword: &str,
    ) -> Result<BTreeMap<String, Id>, KeywordError> {
        let entries = keywords.entries(keyword)?;
        entries.map(|(name, json)| Ok((name.clone(), self.child(at, step(keyword, name), json)?))).collect()
    }

    fn child(&mut self, parent: Location, way: String, json: &'a Json) -> Result<Id, KeywordError> {
        if let Some(&node) = self.ids.get(&std::ptr::from_ref(json)) {
            return Ok(node);
        }
        let node = self.add(Some(parent.node), way)?;
        self.ids.insert(json, node);
        self.unread.push_back((Location { node, ..parent }, json));
        Ok(node)
    }

    fn add(&mut self, parent: Option<Id>, way: String) -> Result<Id, KeywordError> {
        if self.graph.nodes.len() >= ROOT + SUBSCHEMAS_MAX {
            return Err(KeywordError(format!(
                "the schema and its references have more than {SUBSCHEMAS_MAX} subschemas"
            )));
        }
        self.memory.add(SUBSCHEMA_BYTES + way.len()).map_err(|why| KeywordError(why.0))?;
        self.graph.nodes.push(Node::default());
        self.graph.places.push((parent, way));
        Ok(self.graph.nodes.len() - 1)
    }

    fn rejection(&self, node: Id, KeywordError(why): KeywordError) -> Invalid {
        Invalid(format!("at {}: {why}", self.graph.path(node)))
    }
}

fn check_uri_length<T: AsRef<str>>(uri: T) -> Result<T, KeywordError> {
    match uri.as_ref() {
        long if long.len() > URI_BYTES_MAX => {
            Err(KeywordError(format!("the URI {} has more than {URI_BYTES_MAX} bytes", quoted(long))))
        }
        _ => Ok(uri),
    }
}

/// Rejects a schema that applies itself to the same value, because validation would never terminate.
fn reject_loops(graph: &Graph) -> Result<(), Invalid> {
    let mut is_begun = vec![false; graph.nodes.len()];
    let mut is_done = vec![false; graph.nodes.len()];
    for first in 0..graph.nodes.len() {
        let mut way = vec![(first, graph.nodes[first].in_place())];
        while let Some((id, rest)) = way.last_mut() {
            is_begun[*id] = true;
            match rest.find(|&next| !is_done[next]) {
                Some(next) if is_begun[next] => {
                    let why = "its `$ref` leads back to it without going into a property or an item";
                    return Err(Invalid(format!("at {}: {why}", graph.path(next))));
                }
                Some(next) => way.push((next, graph.nodes[next].in_place())),
                None => {
                    is_done[*id] = true;
                    way.pop();
                }
            }
        }
    }
    Ok(())
}
