//! The types of a schema and its references, in one list. They refer to each other by index, so a recursive type needs
//! no pointer cycle and a long chain is dropped without recursion.

use indexmap::{IndexMap, IndexSet};

use super::logical::LogicalType;
use crate::json_text::{Json, Members};

pub(super) type Types = Vec<Type>;
pub(super) type Id = usize;

#[derive(Debug)]
pub(super) struct Type {
    pub kind: Kind,
    /// The name, doc and aliases of a record, enum or fixed type.
    pub named: Option<Box<Named>>,
    /// The attributes that Avro does not reserve.
    pub properties: Members,
    pub logical: Option<LogicalType>,
}

/// The structure of a type. `Pending` is a forward reference by full name. All of these are resolved by the end of
/// parsing.
#[derive(Debug)]
pub(super) enum Kind {
    Primitive(Primitive),
    Array(Id),
    Map(Id),
    Union(Vec<Id>),
    Record { fields: IndexMap<String, Field>, is_error: bool },
    Enum { symbols: IndexSet<String>, default: Option<String> },
    Fixed(usize),
    Pending(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

#[derive(Debug)]
pub(super) struct Named {
    pub name: Name,
    pub doc: Option<String>,
    pub aliases: IndexSet<Name>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub type_id: Id,
    pub doc: Option<String>,
    pub default: Option<Json>,
    /// The field's sort order. `None` means ascending.
    pub order: Option<&'static str>,
    pub aliases: IndexSet<String>,
    pub properties: Members,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Name {
    full: String,
    simple_at: usize,
}

impl Type {
    pub(super) fn of(kind: Kind) -> Type {
        Type { kind, named: None, properties: Members::new(), logical: None }
    }

    /// Returns the name that tells the branches of a union apart.
    pub(crate) fn full_name(&self) -> &str {
        self.named.as_ref().map_or(self.kind.word(), |named| named.name.full())
    }
}

impl Kind {
    pub(super) fn word(&self) -> &'static str {
        match self {
            Kind::Primitive(primitive) => primitive.word(),
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Record { .. } => "record",
            Kind::Enum { .. } => "enum",
            Kind::Fixed(_) => "fixed",
            Kind::Pending(_) => "name",
        }
    }
}

impl Primitive {
    pub(super) fn named(word: &str) -> Option<Primitive> {
        use Primitive::*;
        [Null, Boolean, Int, Long, Float, Double, Bytes, String].into_iter().find(|primitive| primitive.word() == word)
    }

    pub(super) fn word(self) -> &'static str {
        match self {
            Primitive::Null => "null",
            Primitive::Boolean => "boolean",
            Primitive::Int => "int",
            Primitive::Long => "long",
            Primitive::Float => "float",
            Primitive::Double => "double",
            Primitive::Bytes => "bytes",
            Primitive::String => "string",
        }
    }
}

impl Name {
    /// Builds a full name. `namespace` is ignored if `name` contains a dot, and is empty for no namespace.
    pub(super) fn new(name: &str, namespace: &str) -> Name {
        let (namespace, simple) = name.rsplit_once('.').unwrap_or((namespace, name));
        let full = if namespace.is_empty() { simple.to_owned() } else { format!("{namespace}.{simple}") };
        Name { simple_at: full.len() - simple.len(), full }
    }

    pub(super) fn full(&self) -> &str {
        &self.full
    }

    pub(super) fn simple(&self) -> &str {
        &self.full[self.simple_at..]
    }

    pub(super) fn namespace(&self) -> &str {
        &self.full[..self.simple_at.saturating_sub(1)]
    }

    /// Returns the name as it is written inside `namespace`.
    pub(super) fn within(&self, namespace: &str) -> &str {
        let simple = self.simple();
        let is_keyword = Primitive::named(simple).is_some()
            || matches!(simple, "record" | "enum" | "array" | "map" | "union" | "fixed");
        if self.namespace() == namespace && !is_keyword { simple } else { &self.full }
    }
}
