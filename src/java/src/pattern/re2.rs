//! Patterns that clients send, as RE2J reads them: with `\Q…\E`, with classes of ASCII, matching the whole text.
//!
//! They are translated for the crate `regex`, which interprets a few things differently: braces that are not a
//! repetition, brackets and doubled signs in a class, repetitions of repetitions, octal escapes, and flags of its own.

use regex::{Regex, RegexBuilder};

/// The limit of a compiled pattern for names of topics.
const TOPICS_BYTES_MAX: usize = 2 << 20;
/// The size limit of a compiled pattern for Unicode text, in which each repetition of `\pL` takes about 50 KiB.
const TEXTS_BYTES_MAX: usize = 16 << 20;
/// The maximum length of a pattern. A longer pattern would not fit into a record.
const LENGTH_MAX: usize = i16::MAX as usize;
/// RE2J's maximum repetition count.
const REPEATS_MAX: u32 = 1000;
const BAD_CLASS: &str = "invalid character class range";
const NOT_PERL: &str = "invalid or unsupported Perl syntax";

/// Compiles a pattern that must match the entire text. The error says what is wrong, in RE2J's words.
pub fn full_match(pattern: &str) -> Result<Regex, &'static str> {
    compile(pattern, Alphabet::Unicode, TEXTS_BYTES_MAX)
}

/// Compiles like [`full_match`], for names of topics only. They are ASCII, so classes such as `\pL` are small here.
pub fn full_topic_match(pattern: &str) -> Result<Regex, &'static str> {
    compile(pattern, Alphabet::Ascii, TOPICS_BYTES_MAX)
}

/// The characters of the texts that are matched.
#[derive(Clone, Copy)]
enum Alphabet {
    Unicode,
    Ascii,
}

fn compile(pattern: &str, alphabet: Alphabet, bytes_max: usize) -> Result<Regex, &'static str> {
    if pattern.len() > LENGTH_MAX {
        return Err("expression too large");
    }
    let translated = Translation { rest: pattern, out: String::new(), flags: String::new(), alphabet }.all()?;
    RegexBuilder::new(&format!("^(?:{translated})$")).size_limit(bytes_max).build().map_err(|error| match error {
        regex::Error::Syntax(text) if text.contains("range") || text.contains("Unicode property") => BAD_CLASS,
        regex::Error::Syntax(text) if text.contains("duplicate capture") => "duplicate capture group name",
        regex::Error::Syntax(text) if !text.contains("nest") => NOT_PERL,
        _ => "expression too large",
    })
}

struct Translation<'a> {
    rest: &'a str,
    out: String,
    /// Pending flags, such as `(?i)`. A repetition after them applies to the item before them.
    flags: String,
    alphabet: Alphabet,
}

/// The item that a repetition would apply to.
#[derive(Clone, Copy, PartialEq)]
enum Last {
    Nothing,
    Atom,
    Repetition,
}

impl<'a> Translation<'a> {
    fn next(&mut self) -> Option<char> {
        let mut letters = self.rest.chars();
        letters.next().inspect(|_| self.rest = letters.as_str())
    }

    fn takes(&mut self, start: &str) -> bool {
        self.rest.strip_prefix(start).map(|rest| self.rest = rest).is_some()
    }

    fn literal(&mut self, letter: char) {
        self.out.push_str(&regex::escape(letter.encode_utf8(&mut [0; 4])));
    }

    fn all(mut self) -> Result<String, &'static str> {
        let mut depth = 0_usize;
        let mut last = Last::Nothing;
        while let Some(letter) = self.next() {
            if let Some(repetition) = self.repetition(letter)? {
                match last {
                    Last::Nothing => return Err("missing argument to repetition operator"),
                    Last::Repetition => return Err("invalid nested repetition operator"),
                    Last::Atom => self.out.push_str(&repetition),
                }
                // Drop a lazy modifier: it has no effect when the entire text must match.
                self.takes("?");
                last = Last::Repetition;
                continue;
            }
            if letter == '\\' && self.takes(r"Q\E") || letter == '(' && self.take_bare_flags()? {
                last = if last == Last::Nothing { last } else { Last::Atom };
                continue;
            }
            self.out.push_str(&std::mem::take(&mut self.flags));
            last = if matches!(letter, '(' | '|') { Last::Nothing } else { Last::Atom };
            match letter {
                '(' => {
                    self.group()?;
                    depth += 1;
                }
                ')' => {
                    depth = depth.checked_sub(1).ok_or("regexp/syntax: internal error")?;
                    self.out.push(')');
                }
                '[' => self.class()?,
                '\\' if self.takes("Q") => {
                    let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                    self.out.push_str(&regex::escape(quoted));
                    self.rest = rest;
                }
                '\\' => self.escape(false)?,
                '.' | '^' | '$' | '|' => self.out.push(letter),
                _ => self.literal(letter),
            }
        }
        if depth > 0 { Err("missing closing )") } else { Ok(self.out) }
    }

    /// Parses the repetition that begins with `letter`. A brace without a count is not a repetition.
    fn repetition(&mut self, letter: char) -> Result<Option<String>, &'static str> {
        if letter != '{' {
            // After another repetition, `?` would make that one lazy.
            return Ok(matches!(letter, '*' | '+' | '?').then(|| letter.to_string().replace('?', "{0,1}")));
        }
        let (counts, rest) = self.rest.split_at(self.rest.find(|c: char| !c.is_ascii_digit() && c != ',').unwrap_or(0));
        let (least, most) = counts.split_once(',').unwrap_or((counts, counts));
        let is_number =
            |text: &str| text == "0" || text.starts_with(|c| ('1'..='9').contains(&c)) && !text.contains(',');
        let Some(rest) = rest.strip_prefix('}').filter(|_| is_number(least) && (most.is_empty() || is_number(most)))
        else {
            return Ok(None);
        };
        self.rest = rest;
        let number = |text: &str| text.parse().unwrap_or(u32::MAX);
        let most = if most.is_empty() { REPEATS_MAX } else { number(most) };
        if number(least) <= most && most <= REPEATS_MAX {
            Ok(Some(format!("{{{counts}}}")))
        } else {
            Err("invalid repeat count")
        }
    }

    /// Consumes flags that open no group, such as `(?i)`, after their `(`. Returns whether it found such flags.
    fn take_bare_flags(&mut self) -> Result<bool, &'static str> {
        let Some((said, rest)) = self.rest.strip_prefix('?').map(split_flags) else { return Ok(false) };
        let Some(rest) = rest.strip_prefix(')') else { return Ok(false) };
        self.rest = rest;
        if !said.is_empty() {
            self.flags.push_str(&format!("(?{})", dedup_flags(said)?));
        }
        Ok(true)
    }

    /// Translates the start of a group, after its `(`.
    fn group(&mut self) -> Result<(), &'static str> {
        self.out.push('(');
        if self.takes("?P<") || self.takes("?<") {
            let (name, rest) = self.rest.split_once('>').ok_or("invalid named capture")?;
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err("invalid named capture");
            }
            self.out.push_str(&format!("?P<_{name}>"));
            self.rest = rest;
        } else if self.takes("?") {
            let (said, rest) = split_flags(self.rest);
            self.rest = rest.strip_prefix(':').ok_or(NOT_PERL)?;
            self.out.push_str(&format!("?{}:", dedup_flags(said)?));
        }
        Ok(())
    }

    /// Translates a character class, after its `[`.
    fn class(&mut self) -> Result<(), &'static str> {
        let start = if self.takes("^") { "[^" } else { "[" };
        self.out.push_str(start);
        let mut is_first = true;
        while std::mem::take(&mut is_first) || !self.takes("]") {
            if let Some((name, rest)) = self.rest.strip_prefix("[:").and_then(|rest| rest.split_once(":]")) {
                const NAMES: &str =
                    "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";
                if !NAMES.split(' ').any(|known| known == name.strip_prefix('^').unwrap_or(name)) {
                    return Err(BAD_CLASS);
                }
                self.out.push_str(&format!("[:{name}:]"));
                self.rest = rest;
                continue;
            }
            let is_set = self.is_at_set();
            self.member()?;
            if !is_set && !self.rest.starts_with("-]") && self.takes("-") {
                if self.is_at_set() {
                    return Err("invalid escape sequence");
                }
                self.out.push('-');
                self.member()?;
            }
        }
        self.out.push(']');
        Ok(())
    }

    fn is_at_set(&self) -> bool {
        self.rest.strip_prefix('\\').is_some_and(|rest| rest.starts_with(|c| "dDsSwWpP".contains(c)))
    }

    fn member(&mut self) -> Result<(), &'static str> {
        match self.next().ok_or("missing closing ]")? {
            '\\' => self.escape(true)?,
            letter => self.literal(letter),
        }
        Ok(())
    }

    /// Takes the text in braces, or else `length` bytes.
    fn argument(&mut self, length: usize) -> Option<&'a str> {
        let (argument, rest) = match self.rest.strip_prefix('{') {
            Some(rest) => rest.split_once('}')?,
            None => self.rest.split_at_checked(length)?,
        };
        self.rest = rest;
        Some(argument)
    }

    /// Translates what follows a backslash.
    fn escape(&mut self, is_in_class: bool) -> Result<(), &'static str> {
        let is_octal = |text: &str| text.starts_with(|c: char| c.is_digit(8));
        match self.next().ok_or("trailing backslash at end of expression")? {
            'd' => self.out.push_str("[0-9]"),
            'D' => self.out.push_str("[^0-9]"),
            'w' => self.out.push_str("[[:word:]]"),
            'W' => self.out.push_str("[[:^word:]]"),
            's' => self.out.push_str(r"[\t\n\f\r ]"),
            'S' => self.out.push_str(r"[^\t\n\f\r ]"),
            letter @ ('b' | 'B') if !is_in_class => self.out.push_str(&format!(r"(?-u:\{letter})")),
            letter @ ('A' | 'z') if !is_in_class => self.out.extend(['\\', letter]),
            letter @ ('a' | 'f' | 'n' | 'r' | 't' | 'v') => self.out.extend(['\\', letter]),
            'x' => {
                let digits = self.argument(2).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
                let code = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
                self.literal(code.and_then(char::from_u32).ok_or("invalid escape sequence")?);
            }
            letter @ ('p' | 'P') => {
                let name = self.argument(1).ok_or(BAD_CLASS)?;
                let sign = if name.starts_with('^') == (letter == 'P') { 'p' } else { 'P' };
                let property = property(name.strip_prefix('^').unwrap_or(name)).ok_or(BAD_CLASS)?;
                self.out.push_str(&match self.alphabet {
                    Alphabet::Unicode => format!(r"\{sign}{{{property}}}"),
                    Alphabet::Ascii => format!(r"[\{sign}{{{property}}}&&[:ascii:]]"),
                });
            }
            digit @ '0'..='7' if digit == '0' || is_octal(self.rest) => {
                let mut code = digit as u32 - '0' as u32;
                for _ in 0..2 {
                    code = is_octal(self.rest)
                        .then(|| self.next()?.to_digit(8))
                        .flatten()
                        .map_or(code, |digit| code * 8 + digit);
                }
                self.out.push_str(&format!(r"\x{{{code:x}}}"));
            }
            letter if !letter.is_ascii_alphanumeric() => self.literal(letter),
            _ => return Err("invalid escape sequence"),
        }
        Ok(())
    }
}

fn split_flags(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c| !"imsU-".contains(c)).unwrap_or(text.len()))
}

/// Removes duplicate flags. A flag that is both set and cleared is cleared.
fn dedup_flags(flags: &str) -> Result<String, &'static str> {
    let (set, cleared) = flags.split_once('-').unwrap_or((flags, ""));
    if flags.ends_with('-') || cleared.contains('-') {
        return Err(NOT_PERL);
    }
    let set = "imsU".chars().filter(|flag| set.contains(*flag) && !cleared.contains(*flag));
    Ok(set
        .chain("-imsU".chars().filter(|flag| flags.contains('-') && (*flag == '-' || cleared.contains(*flag))))
        .collect())
}

/// Translates the name of a Unicode property. RE2J has categories by their short names and scripts by their long ones,
/// each in one spelling.
fn property(name: &str) -> Option<String> {
    const CATEGORIES: &str =
        "Any C Cc Cf Co L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs";
    if CATEGORIES.split(' ').any(|category| category == name) {
        return Some(name.to_owned());
    }
    let is_word = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_uppercase()) && word.bytes().skip(1).all(|byte| byte.is_ascii_lowercase())
    };
    let is_short = name.len() == 4 && !matches!(name, "Cham" | "Lisu" | "Thai");
    (name.split('_').all(is_word) && !is_short).then(|| format!("sc={name}"))
}

#[cfg(test)]
mod tests {
    use super::{full_match, full_topic_match};

    #[test]
    fn patterns_mean_what_they_do_in_java() {
        let table = [
            ("a|b", "ab", Ok(false)),
            ("a|ab", "ab", Ok(true)),
            (r"\Qa.b\E-\d+", "a.b-12", Ok(true)),
            (r"\Qa.b\E", "axb", Ok(false)),
            (r"[\w-]+", "a-é", Ok(false)),
            (r"\\d", r"\d", Ok(true)),
            (r"(^a.*)|(^b)", "abc", Ok(true)),
            (r"(?i)A{2}\055[[:digit:]]", "aa-1", Ok(true)),
            ("a{,2}", "a{,2}", Ok(true)),
            ("[a&&b][]][[]", "&][", Ok(true)),
            ("a+(?i)?b", "B", Ok(true)),
            (r"(?ii-s)\x41\P{^Latin}", "ab", Ok(true)),
            (r"\pL{1,64}", "Orders", Ok(true)),
            (r"\pL{1,64}", "orders1", Ok(false)),
            (r"[\pL\pN._-]{1,249}", "orders-1", Ok(true)),
            (r"[^\p{Lu}]\P{Greek}\p{Greek}?", "aB", Ok(true)),
            (r"[^\p{Lu}]", "A", Ok(false)),
            (r"\p{Alpha}", "a", Err("invalid character class range")),
            ("a)(b", "ab", Err("regexp/syntax: internal error")),
            ("a**", "a", Err("invalid nested repetition operator")),
            ("*", "a", Err("missing argument to repetition operator")),
            ("[", "a", Err("missing closing ]")),
            ("[b-a]", "a", Err("invalid character class range")),
            ("(?=a)", "a", Err("invalid or unsupported Perl syntax")),
            ("a{1001}", "a", Err("invalid repeat count")),
            ("a\\", "a", Err("trailing backslash at end of expression")),
            ("(.{1000}){1000}", "a", Err("expression too large")),
        ];
        for (pattern, text, matches) in table {
            assert_eq!(full_match(pattern).map(|pattern| pattern.is_match(text)), matches, "{pattern}");
            assert_eq!(
                full_topic_match(pattern).map(|pattern| pattern.is_match(text)),
                matches,
                "{pattern} for topics"
            );
        }
        assert!(full_match(r"\pL{1,64}").unwrap().is_match("größe"));
        assert!(full_topic_match(r"\pL{1,1000}").unwrap().is_match("orders"));
    }

    #[test]
    fn the_deepest_patterns_need_at_most_half_of_a_threads_stack() {
        let check = || {
            for (open, close) in [("(", ")"), ("(", ")*"), ("(a|b", ")*"), ("", "*(?i)")] {
                let is_accepted =
                    |&depth: &usize| full_match(&(open.repeat(depth) + "a" + &close.repeat(depth))).is_ok();
                let deepest = (1..=300).rev().find(is_accepted).unwrap();
                assert!((50..300).contains(&deepest), "{open}{close}: {deepest}");
            }
        };
        std::thread::Builder::new().stack_size(1 << 20).spawn(check).unwrap().join().unwrap();
    }
}
