//! Replaces values in JSON text. Spacing, escapes, the spelling of numbers and repeated names are kept.

use std::borrow::Cow;

use crate::rewrite::{self, Rewriter, Unreadable};
use crate::{Invalid, json_text};

/// Replaces the values that `rewriter` selects. The rewriter is not called unless the whole text is valid JSON.
pub fn rewrite(payload: &[u8], rewriter: &mut dyn Rewriter) -> Result<Vec<u8>, Unreadable> {
    let text = str::from_utf8(payload).map_err(|_| Unreadable::NotJson(Invalid("it is not JSON in UTF-8".into())))?;
    json_text::check(text, "it").map_err(Unreadable::NotJson)?;
    let mut walker = Walker { rewriter, rest: text, out: String::with_capacity(text.len()) };
    walker.value()?;
    Ok((walker.out + walker.rest).into_bytes())
}

/// Walks text whose syntax and depth have been checked.
struct Walker<'a> {
    rewriter: &'a mut dyn Rewriter,
    rest: &'a str,
    out: String,
}

impl<'a> Walker<'a> {
    fn value(&mut self) -> Result<(), Unreadable> {
        let token = self.token()?;
        if !matches!(token, "{" | "[") {
            return self.scalar(token);
        }
        self.out += token;
        while !self.rest.trim_ascii_start().starts_with(['}', ']']) {
            if token == "[" {
                self.value()?;
                continue;
            }
            let quoted = self.token()?;
            let name = unquoted(quoted)?;
            match self.rewriter.name(&name) {
                Some(new) => json_text::quote(&new, &mut self.out),
                None => self.out += quoted,
            }
            self.rewriter.enter(&[&name]);
            self.value()?;
            self.rewriter.leave();
        }
        let end = self.token()?;
        self.out += end;
        Ok(())
    }

    fn scalar(&mut self, token: &str) -> Result<(), Unreadable> {
        match token {
            _ if token.starts_with('"') => match self.rewriter.string(unquoted(token)?.as_bytes())? {
                Some(new) => json_text::quote(&String::from_utf8_lossy(&new), &mut self.out),
                None => self.out += token,
            },
            _ if token == "null" || !self.rewriter.is_selected() => self.out += token,
            "true" | "false" => self.out += "false",
            _ if token.contains(['e', 'E']) => {
                let value = token.parse().ok().filter(|value: &f64| value.is_finite()).ok_or(Unreadable::OutOfRange)?;
                self.out += &format!("{:?}", rewrite::double(self.rewriter, value)?);
            }
            _ => self.out += &self.rewriter.number(token),
        }
        Ok(())
    }

    /// Copies white space, commas and colons, and takes the bracket, string or literal after them.
    fn token(&mut self) -> Result<&'a str, Unreadable> {
        let rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        self.out += &self.rest[..self.rest.len() - rest.len()];
        let length = match rest.as_bytes().first().ok_or(Unreadable::Malformed)? {
            b'{' | b'}' | b'[' | b']' => 1,
            b'"' => {
                let mut end = 1;
                while let Some(byte) = rest.as_bytes().get(end).filter(|byte| **byte != b'"') {
                    end += if *byte == b'\\' { 2 } else { 1 };
                }
                end + 1
            }
            _ => rest.find([' ', '\t', '\r', '\n', ',', '}', ']']).unwrap_or(rest.len()),
        };
        let (token, rest) = rest.split_at_checked(length).ok_or(Unreadable::Malformed)?;
        self.rest = rest;
        Ok(token)
    }
}

fn unquoted(token: &str) -> Result<Cow<'_, str>, Unreadable> {
    if token.contains('\\') {
        return serde_json::from_str(token).map(Cow::Owned).map_err(|_| Unreadable::Malformed);
    }
    Ok(Cow::Borrowed(token.trim_matches('"')))
}
