//! Confluent's rules for `allOf`, `anyOf`, `oneOf` and `not`. Each member needs a partner of its own.

use std::collections::HashMap;

use super::outline::Class;
use super::{Comparison, Flow, Side, Stop, kind, matching};

/// Bounds the memory of the results that one matching remembers.
const REMEMBERED_MAX: usize = 1024;

impl<'a> Comparison<'a, '_> {
    /// Returns whether one side is a combination with a member that can stand for all of it.
    pub(super) fn matches_a_member(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Result<bool, Stop> {
        if reader.members.len() == 1 || reader.class != Class::AllOf {
            for member in &reader.members {
                if self.try_pair(member, writer)? {
                    return Ok(true);
                }
            }
        }
        if writer.members.len() == 1 || writer.class == Class::AllOf {
            for member in &writer.members {
                if self.try_pair(reader, member)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    pub(super) fn combinations(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        let (reads_one, writes_one) = (reader.members.len() == 1, writer.members.len() == 1);
        let is_comparable = reader.class == writer.class
            || reader.class == Class::AnyOf
            || (writes_one && (reads_one || reader.class == Class::OneOf))
            || (reads_one && writer.class == Class::AllOf);
        if !is_comparable {
            let text = || format!("the reader has {}, and the writer {}", kind(reader), kind(writer));
            return self.reject("COMBINED_TYPE_CHANGED", "", text);
        }
        let (read, written) = (reader.distinct.len(), writer.distinct.len());
        let sizes = |what| format!("the reader has {} with {read} {what}, and the writer has {written}", kind(reader));
        if read > written && reader.class == Class::AllOf {
            self.reject("PRODUCT_TYPE_EXTENDED", "", || sizes("parts"))?;
        } else if read < written && writer.class != Class::AllOf {
            self.reject("SUM_TYPE_NARROWED", "", || sizes("branches"))?;
        }
        self.match_members(reader, writer)
    }

    fn match_members(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        let (read, written) = (reader.distinct.len(), writer.distinct.len());
        self.work.spend((read + written) / 8)?;
        let is_exhaustive = self.is_exhaustive;
        let mut known = HashMap::new();
        let mut fits = |read: usize, written: usize| {
            if let Some(&is_compatible) = known.get(&(read, written)) {
                return Ok(self.work.spend(1).map(|()| is_compatible)?);
            }
            let is_compatible =
                self.try_pair(&reader.members[reader.distinct[read]], &writer.members[writer.distinct[written]])?;
            if known.len() < REMEMBERED_MAX {
                known.insert((read, written), is_compatible);
            }
            Ok::<_, Stop>(is_compatible)
        };
        if is_exhaustive {
            (0..read).try_for_each(|read| (0..written).try_for_each(|written| fits(read, written).map(drop)))?;
        }
        let (side, name, other, unmatched) = if written <= read {
            (writer, "writer", "reader", matching::unmatched(written, read, |written, read| fits(read, written))?)
        } else {
            (reader, "reader", "writer", matching::unmatched(read, written, fits)?)
        };
        let Some(index) = unmatched.map(|index| side.distinct[index]) else { return Ok(()) };
        let keyword = match side.class {
            Class::AllOf => "allOf",
            Class::AnyOf => "anyOf",
            _ => "oneOf",
        };
        self.reject("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "", || {
            let (all, member) = (kind(side), kind(&side.members[index]));
            format!("the {name} has {all}, whose member {index} ({member}) matches none that is left in the {other}")
        })?;
        // The member in the same place has most likely been edited, and its differences name the cause.
        match (reader.members.get(index), writer.members.get(index)) {
            (Some(read), Some(written)) if self.trial.is_none() && read.class == written.class => {
                self.within(&format!("/{keyword}/{index}"), read, written)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn negations(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        let Some((read, written)) = reader.get("not").zip(writer.get("not")) else { return Ok(()) };
        let (read, written) = (self.child(reader, read)?, self.child(writer, written)?);
        if self.try_pair(&written, &read)? {
            return Ok(());
        }
        self.reject("NOT_TYPE_EXTENDED", "/not", || "the reader's `not` may reject more than the writer's".to_owned())
    }
}
