//! The parsed values of every key of one scope (`AbstractConfig.values`), with typed getters.
//!
//! Other modules read values by a [`Key`] from [`super::keys`], whose name and type the compiler checks. The getters
//! that take a name are for the `config` module itself. They panic on a wrong name or type, which the tests that build
//! a node's configuration would catch.

use super::def::{ConfigDef, Scope};
use super::table;
use super::value::{ConfigError, Value, parse_value};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

/// A key of a broker whose values are of the type `T`.
#[derive(Clone, Copy, Debug)]
pub struct Key<T> {
    pub name: &'static str,
    kind: PhantomData<T>,
}

impl<T> Key<T> {
    pub(super) const fn new(name: &'static str) -> Key<T> {
        Key { name, kind: PhantomData }
    }
}

/// The type of a STRING key. Null is read as empty.
#[derive(Clone, Copy, Debug)]
pub enum Text {}

/// The type of a LIST key. Null is read as empty.
#[derive(Clone, Copy, Debug)]
pub enum List {}

/// The type of a PASSWORD key. Null is read as empty.
#[derive(Clone, Copy, Debug)]
pub enum Password {}

/// A type of keys, and how a value of it is read.
pub trait Kind {
    type Read<'a>;

    fn read<'a>(values: &'a Values, name: &str) -> Self::Read<'a>;
}

macro_rules! kinds {
    ($($kind:ty => $getter:ident: $read:ty,)*) => {$(
        impl Kind for $kind {
            type Read<'a> = $read;

            fn read<'a>(values: &'a Values, name: &str) -> Self::Read<'a> {
                values.$getter(name)
            }
        }
    )*};
}

kinds! {
    bool => boolean: bool,
    i16 => short: i16,
    i32 => int: i32,
    i64 => long: i64,
    f64 => double: f64,
    Option<i32> => opt_int: Option<i32>,
    Option<i64> => opt_long: Option<i64>,
    Text => string: &'a str,
    List => list: &'a [String],
    Password => password: &'a str,
}

/// A value for each key of a scope.
#[derive(Clone, Debug, PartialEq)]
pub struct Values {
    /// Sorted by name.
    entries: Arc<Vec<(&'static str, Option<Value>)>>,
}

impl Values {
    /// `ConfigDef.parse`: each key from `set` or its default. Stops at the first bad value, in order of the names.
    pub fn parse<'a>(scope: Scope, set: impl Fn(&str) -> Option<&'a str>) -> Result<Values, ConfigError> {
        Values::parse_with(scope, set, &[], |_, error| error)
    }

    /// [`Values::parse`], with a hook that may add to an error, and with keys that need not be set though Kafka
    /// requires them.
    pub(crate) fn parse_with<'a, E>(
        scope: Scope,
        set: impl Fn(&str) -> Option<&'a str>,
        optional: &[&str],
        reject: impl Fn(&'static ConfigDef, ConfigError) -> E,
    ) -> Result<Values, E> {
        let mut entries = Vec::with_capacity(table::all(scope).len());
        for def in table::all(scope) {
            let text = set(def.name);
            let value = if text.is_none() && optional.contains(&def.name) {
                None
            } else {
                parse_value(def, text.map(Some)).map_err(|error| reject(def, error))?
            };
            entries.push((def.name, value));
        }
        Ok(Values { entries: Arc::new(entries) })
    }

    /// Returns these values of `scope` with `overrides` in their place, as [`Values::parse`] would.
    pub(super) fn with(&self, scope: Scope, overrides: &BTreeMap<String, String>) -> Result<Values, ConfigError> {
        let (mut values, definitions) = (self.clone(), table::all(scope));
        for (name, text) in overrides {
            if let Ok(index) = definitions.binary_search_by(|def| def.name.cmp(name)) {
                Arc::make_mut(&mut values.entries)[index].1 = parse_value(&definitions[index], Some(Some(text)))?;
            }
        }
        Ok(values)
    }

    pub(super) fn from_map(map: BTreeMap<&'static str, Option<Value>>) -> Values {
        Values { entries: Arc::new(Vec::from_iter(map)) }
    }

    /// Returns the value of a broker setting.
    pub fn of<T: Kind>(&self, key: Key<T>) -> T::Read<'_> {
        T::read(self, key.name)
    }

    /// The value of a key; `None` when it is null or there is no such key.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        let index = self.entries.binary_search_by(|(key, _)| (*key).cmp(name)).ok()?;
        self.entries[index].1.as_ref()
    }

    /// Any integer key that is not null.
    pub(super) fn long(&self, name: &str) -> i64 {
        self.opt_long(name).unwrap_or_else(|| missing(name))
    }

    /// Any integer key that may be null.
    pub(super) fn opt_long(&self, name: &str) -> Option<i64> {
        self.get(name).map(|value| value.as_i64().unwrap_or_else(|| missing(name)))
    }

    /// An INT key that is not null.
    pub fn int(&self, name: &str) -> i32 {
        match self.get(name) {
            Some(Value::Int(v)) => *v,
            _ => missing(name),
        }
    }

    /// An INT key that may be null.
    pub(super) fn opt_int(&self, name: &str) -> Option<i32> {
        self.get(name).map(|_| self.int(name))
    }

    pub(super) fn short(&self, name: &str) -> i16 {
        match self.get(name) {
            Some(Value::Short(v)) => *v,
            _ => missing(name),
        }
    }

    pub(super) fn double(&self, name: &str) -> f64 {
        match self.get(name) {
            Some(Value::Double(v)) => *v,
            _ => missing(name),
        }
    }

    pub(super) fn boolean(&self, name: &str) -> bool {
        match self.get(name) {
            Some(Value::Boolean(v)) => *v,
            _ => missing(name),
        }
    }

    /// A STRING key; empty when it is null.
    pub(super) fn string(&self, name: &str) -> &str {
        self.opt_string(name).unwrap_or_default()
    }

    /// A STRING key that may be null.
    pub(super) fn opt_string(&self, name: &str) -> Option<&str> {
        match self.get(name) {
            Some(Value::String(v)) => Some(v),
            None => None,
            Some(_) => missing(name),
        }
    }

    /// A PASSWORD key; empty when it is null.
    fn password(&self, name: &str) -> &str {
        match self.get(name) {
            Some(Value::Password(v)) => v,
            None => "",
            Some(_) => missing(name),
        }
    }

    /// A LIST key; empty when it is null.
    pub(super) fn list(&self, name: &str) -> &[String] {
        self.opt_list(name).unwrap_or_default()
    }

    /// A LIST key that may be null.
    pub(super) fn opt_list(&self, name: &str) -> Option<&[String]> {
        match self.get(name) {
            Some(Value::List(v)) => Some(v),
            None => None,
            Some(_) => missing(name),
        }
    }
}

fn missing<T>(name: &str) -> T {
    panic!("{name} is not a key of this scope and type")
}
