//! Translates the syntax of `java.util.regex` to that of the crate `fancy-regex`.
//!
//! The two look alike and differ in many details, so nothing is passed through: each letter is escaped, each class is spelled
//! out, and flags are applied here. Above all, `\w`, `\d`, `\s` and `(?i)` are about ASCII alone in Java.

use super::PatternError::{self, Syntax, Unsupported};

type Result<T> = std::result::Result<T, PatternError>;

const DEPTH_MAX: usize = 50;
/// Limits the memory of a compiled pattern. A character has size 1, and a counted repetition multiplies the size of its
/// operand.
const SIZE_MAX: usize = 200_000;
const SIZE_OF_CLASS: usize = 10;
const SIZE_OF_UNICODE_CLASS: usize = 300;

/// Java's line terminators other than `\n` and `\r`.
const RARE_LINE_ENDS: &str = r"\x{85}\x{2028}\x{2029}";

/// The name, the class in ASCII, and the class under `(?U)`.
const POSIX_CLASSES: [(&str, &str, &str); 13] = [
    ("Lower", "a-z", r"\p{Lowercase}"),
    ("Upper", "A-Z", r"\p{Uppercase}"),
    ("ASCII", r"\x00-\x7f", r"\x00-\x7f"),
    ("Alpha", "a-zA-Z", r"\p{Alphabetic}"),
    ("Digit", "0-9", r"\p{Nd}"),
    ("Alnum", "a-zA-Z0-9", r"\p{Alphabetic}\p{Nd}"),
    ("Punct", r"\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e", r"\p{P}"),
    ("Graph", r"\x21-\x7e", r"[^\p{White_Space}\p{Cc}\p{Cn}]"),
    ("Print", r"\x20-\x7e", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    ("Blank", r"\x20\x09", r"\p{Zs}\x09"),
    ("Cntrl", r"\x00-\x1f\x7f", r"\p{Cc}"),
    ("XDigit", "0-9a-fA-F", r"\p{Nd}\p{Hex_Digit}"),
    ("Space", r"\x20\x09-\x0d", r"\p{White_Space}"),
];
const CATEGORIES: &str =
    "L Lu Ll Lt Lm Lo LC M Mn Me Mc N Nd Nl No Z Zs Zl Zp C Cc Cf Co Cn P Pd Ps Pe Pc Po Pi Pf S Sm Sc Sk So";
/// What may follow `Is`, beside categories and scripts.
const PROPERTIES: [&str; 9] = [
    "Alphabetic",
    "Letter",
    "Ideographic",
    "Lowercase",
    "Uppercase",
    "White_Space",
    "Control",
    "Punctuation",
    "Assigned",
];

pub(super) struct Translation {
    pub expression: String,
    /// The name and number of each named group. `expression` itself has only numbered groups.
    pub names: Vec<(String, usize)>,
    /// Whether a back reference stands under `(?iu)`.
    pub has_unicode_case: bool,
    /// The size, as [`SIZE_MAX`] counts it.
    pub size: usize,
    /// The number of characters, classes, assertions and groups as they are written.
    pub atoms: usize,
    /// The number of capturing groups in `expression`.
    pub captures: usize,
    /// An upper bound for the alternatives that a backtracking search can remember at one position of the text.
    pub choices: usize,
}

pub(super) fn translate(pattern: &str) -> Result<Translation> {
    read(Reader { letters: unquoted(pattern), ..Reader::default() }).map(|(translation, _)| translation)
}

/// Translates a pattern whose groups nobody reads. They capture only for back references, because an automaton needs
/// memory for each group in each of its states.
pub(crate) fn translate_for_search(pattern: &str) -> Result<Translation> {
    match read(Reader { letters: unquoted(pattern), omits_captures: true, ..Reader::default() })? {
        (_, true) => translate(pattern),
        (translation, false) => Ok(translation),
    }
}

/// Also returns whether the pattern has a back reference.
fn read(mut reader: Reader) -> Result<(Translation, bool)> {
    let expression = reader.alternatives()?;
    if reader.peek().is_some() {
        return Err(Syntax("a ) closes no group"));
    }
    let Reader { names, has_unicode_case, size, atoms, captures, choices, .. } = reader;
    Ok((Translation { expression, names, has_unicode_case, size, atoms, captures, choices }, reader.has_back_reference))
}

/// Replaces `\Q...\E` with individual escapes.
fn unquoted(pattern: &str) -> Vec<char> {
    let (mut out, mut letters) = (Vec::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        match (letter, letters.as_str().strip_prefix('Q')) {
            ('\\', Some(rest)) => {
                let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
                quoted.chars().for_each(|letter| out.extend(format!(r"\x{{{:x}}}", u32::from(letter)).chars()));
                letters = rest.chars();
            }
            ('\\', None) => out.extend(std::iter::once(letter).chain(letters.next())),
            _ => out.push(letter),
        }
    }
    out
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    unicode_case: bool,
    unicode_classes: bool,
    multiline: bool,
    dot_all: bool,
    unix_lines: bool,
    comments: bool,
}

/// An item that has the same meaning inside and outside a character class.
enum Item {
    Letter(char),
    /// A character class, including its brackets.
    Class(String),
}

#[derive(Default)]
struct Reader {
    letters: Vec<char>,
    at: usize,
    flags: Flags,
    depth: usize,
    size: usize,
    groups: usize,
    names: Vec<(String, usize)>,
    has_unicode_case: bool,
    has_back_reference: bool,
    omits_captures: bool,
    captures: usize,
    atoms: usize,
    choices: usize,
}

impl Reader {
    /// Parses alternatives up to the end of the pattern, or to the `)` of the current group.
    fn alternatives(&mut self) -> Result<String> {
        let mut out = String::new();
        while let Some(letter) = self.peek().filter(|letter| *letter != ')') {
            if self.eat('|') {
                out.push('|');
                self.choices = self.choices.saturating_add(1);
                self.grow(1)?;
            } else if letter == '{' {
                // Java applies a `{n}` without an operand to the empty string, so it has no effect.
                self.quantifier()?;
            } else {
                let (before, choices_before) = (self.size, self.choices);
                let Some(atom) = self.atom(letter)? else { continue };
                let (quantifier, copies) = self.quantifier()?;
                self.grow((self.size - before).saturating_mul(copies.saturating_sub(1)))?;
                self.atoms += 1;
                if !quantifier.is_empty() {
                    // Only a group or an assertion can be repeated without consuming a character.
                    let rounds = if atom.starts_with('(') || atom == r"\A" { copies.max(1) } else { 1 };
                    let own = (self.choices - choices_before).saturating_add(1).saturating_mul(rounds);
                    self.choices = choices_before.saturating_add(own);
                }
                out.extend([atom, quantifier]);
            }
        }
        Ok(out)
    }

    /// Parses an atom, which a quantifier may follow. Returns `None` for flags.
    fn atom(&mut self, first: char) -> Result<Option<String>> {
        self.at += 1;
        let Flags { multiline, dot_all, unix_lines, .. } = self.flags;
        let atom = match first {
            '(' => return self.nested(Reader::group),
            '*' | '+' | '?' => return Err(Syntax("there is nothing to repeat before *, + or ?")),
            '[' => self.nested(Reader::class).map(|class| self.folded(class))?,
            '.' if dot_all => "(?s:.)".into(),
            '.' if unix_lines => r"[^\n]".into(),
            '.' => format!(r"[^\n\r{RARE_LINE_ENDS}]"),
            '^' if !multiline => r"\A".into(),
            '^' if unix_lines => r"(?:(?:\A|(?<=\n))(?!\z))".into(),
            '^' => format!(r"(?:(?:\A|(?<=[\n{RARE_LINE_ENDS}])|(?<=\r)(?!\n))(?!\z))"),
            '$' if !multiline => self.end_of_last_line(),
            '$' if unix_lines => r"(?=\n|\z)".into(),
            '$' => format!(r"(?:\z|(?=[\r{RARE_LINE_ENDS}])|(?=\n)(?<!\r))"),
            '\\' => return self.escape().map(Some),
            letter => return self.letter(letter).map(Some),
        };
        self.grow(SIZE_OF_CLASS)?;
        Ok(Some(atom))
    }

    fn end_of_last_line(&self) -> String {
        match self.flags.unix_lines {
            true => r"(?=\n?\z)".into(),
            false => format!(r"(?:\z|(?=(?:\r\n|[\r{RARE_LINE_ENDS}])\z)|(?=\n\z)(?<!\r))"),
        }
    }

    /// Parses a quantifier, which may be empty. Also returns how many copies of the repeated expression the matcher
    /// makes.
    fn quantifier(&mut self) -> Result<(String, usize)> {
        let (mut quantifier, copies) = if let Some(sign) = self.next_if(|sign| "*+?".contains(sign)) {
            (sign.to_string(), 1)
        } else if self.eat('{') {
            let least = self.count().ok_or(Syntax("a { is not followed by a count"))?;
            let most = if self.eat(',') { self.count() } else { Some(least) };
            if !self.eat('}') || most.is_some_and(|most| most < least) {
                return Err(Syntax("a count is not {n}, {n,} or {n,m} with n up to m"));
            }
            (format!("{{{least},{}}}", most.map_or(String::new(), |most| most.to_string())), most.unwrap_or(least))
        } else {
            return Ok((String::new(), 1));
        };
        quantifier.extend(self.next_if(|manner| "?+".contains(manner)));
        Ok((quantifier, copies))
    }

    fn count(&mut self) -> Option<usize> {
        let digits: String = std::iter::from_fn(|| self.next_if(|digit| digit.is_ascii_digit())).collect();
        (!digits.is_empty()).then(|| digits.parse().unwrap_or(usize::MAX))
    }

    /// Parses a group. The `(` has been consumed.
    fn group(&mut self) -> Result<Option<String>> {
        let outer = self.flags;
        let opening = if !self.eat('?') {
            self.groups += 1;
            "(".to_owned()
        } else if let Some(kind) = self.next_if(|kind| "=!>".contains(kind)) {
            format!("(?{kind}")
        } else if self.eat_all("<=") {
            "(?<=".to_owned()
        } else if self.eat_all("<!") {
            "(?<!".to_owned()
        } else if self.eat('<') || self.eat_all("P<") {
            let name = self.name()?;
            if self.names.iter().any(|(other, _)| *other == name) {
                return Err(Syntax("two groups have the same name"));
            }
            self.groups += 1;
            self.names.push((name, self.groups));
            "(".to_owned()
        } else {
            self.set_flags()?;
            match self.next() {
                Some(')') => return Ok(None),
                Some(':') => "(?:".to_owned(),
                _ => return Err(Syntax("a (? must be followed by a flag or a group type")),
            }
        };
        let inner = self.alternatives()?;
        if !self.eat(')') {
            return Err(Syntax("a group is not closed"));
        }
        self.flags = outer;
        self.grow(SIZE_OF_CLASS)?;
        // The matcher repeats an empty group or a lookaround only if it is captured.
        if opening == "(" && self.omits_captures && !inner.is_empty() && !inner.starts_with("(?") {
            return Ok(Some(format!("(?:{inner})")));
        }
        self.captures += usize::from(opening == "(");
        Ok(Some(format!("{opening}{inner})")))
    }

    /// Parses a group name. The `<` has been consumed.
    fn name(&mut self) -> Result<String> {
        let name: String = std::iter::from_fn(|| self.next_if(|letter| letter.is_ascii_alphanumeric())).collect();
        let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic()) && self.eat('>');
        is_name
            .then_some(name)
            .ok_or(Syntax("a group name must be a letter followed by letters and digits, and end with >"))
    }

    fn set_flags(&mut self) -> Result<()> {
        let mut is_on = true;
        while let Some(flag) = self.next_if(|flag| "iumsdxUc".contains(flag) || flag == '-' && is_on) {
            match flag {
                '-' => is_on = false,
                'i' => self.flags.ignores_case = is_on,
                'u' => self.flags.unicode_case = is_on,
                'm' => self.flags.multiline = is_on,
                's' => self.flags.dot_all = is_on,
                'd' => self.flags.unix_lines = is_on,
                'x' => self.flags.comments = is_on,
                'U' => (self.flags.unicode_classes, self.flags.unicode_case) = (is_on, is_on),
                _ => return Err(Unsupported("the flag c".into())),
            }
        }
        Ok(())
    }

    /// Parses an escape outside a character class. The backslash has been consumed.
    fn escape(&mut self) -> Result<String> {
        let letter = self.next_raw().ok_or(Syntax("it ends with a backslash"))?;
        let atom = match letter {
            'b' if self.eat_all("{g}") => return Err(Unsupported(r"\b{g}".into())),
            'G' | 'X' => return Err(Unsupported(format!(r"\{letter}"))),
            'A' | 'z' | 'b' | 'B' => format!(r"(?:\{letter})"),
            'Z' => self.end_of_last_line(),
            'R' => format!(r"(?:\r\n|[\x0a-\x0d{RARE_LINE_ENDS}])"),
            '1'..='9' => {
                // Further digits belong to the number as long as there is such a group.
                let mut number = letter as usize - '0' as usize;
                while let Some(digit) = self.peek().and_then(|digit| digit.to_digit(10))
                    && number * 10 + digit as usize <= self.groups
                {
                    (number, self.at) = (number * 10 + digit as usize, self.at + 1);
                }
                self.back_reference(number)
            }
            'k' => {
                let name = if self.eat('<') { Some(self.name()?) } else { None };
                let group = self.names.iter().find(|(own, _)| Some(own) == name.as_ref());
                self.back_reference(group.ok_or(Syntax(r"a \k names no group before it"))?.1)
            }
            _ => match self.escaped_item(letter)? {
                Item::Letter(letter) => return self.letter(letter),
                Item::Class(class) => class,
            },
        };
        self.grow(SIZE_OF_CLASS)?;
        Ok(atom)
    }

    fn back_reference(&mut self, number: usize) -> String {
        self.has_back_reference = true;
        self.has_unicode_case |= self.flags.ignores_case && self.flags.unicode_case;
        format!(r"(?{}:\k<{number}>)", if self.flags.ignores_case { "i" } else { "" })
    }

    /// Parses a character class. The `[` has been consumed.
    fn class(&mut self) -> Result<String> {
        let negation = if self.eat_all("^") { "^" } else { "" };
        let (mut intersected, mut union) = (Vec::new(), String::new());
        loop {
            match self.next().ok_or(Syntax("a [ is not closed"))? {
                // The first letter may be a `]`.
                ']' if !union.is_empty() || !intersected.is_empty() => break,
                '[' => union += &self.nested(Reader::class)?,
                '&' if self.eat('&') => intersected.push(std::mem::take(&mut union)),
                first => union += &self.range(first)?,
            }
            self.grow(1)?;
        }
        intersected.push(union);
        intersected.retain(|union| !union.is_empty());
        if intersected.is_empty() {
            return Err(Syntax("&& has no operands"));
        }
        Ok(format!("[{negation}{}]", intersected.join("&&")))
    }

    /// Parses one member of a class. A hyphen is literal unless it is between two characters.
    fn range(&mut self, first: char) -> Result<String> {
        let from = match self.item(first)? {
            Item::Letter(from) => from,
            Item::Class(class) => return Ok(class),
        };
        if self.peek() != Some('-') || matches!(self.letters.get(self.at + 1), None | Some('[' | ']')) {
            return Ok(self.in_both_cases(from, from));
        }
        self.at += 1;
        match self.next().map(|last| self.item(last)).transpose()? {
            Some(Item::Letter(to)) if from <= to => Ok(self.in_both_cases(from, to)),
            _ => Err(Syntax("a character range is invalid or in descending order")),
        }
    }

    fn item(&mut self, first: char) -> Result<Item> {
        if first != '\\' {
            return Ok(Item::Letter(first));
        }
        let letter = self.next_raw().ok_or(Syntax("it ends with a backslash"))?;
        self.escaped_item(letter)
    }

    fn escaped_item(&mut self, letter: char) -> Result<Item> {
        let members = match letter.to_ascii_lowercase() {
            'd' | 's' | 'w' if self.flags.unicode_classes => {
                self.grow(SIZE_OF_UNICODE_CLASS)?;
                format!(r"\{}", letter.to_ascii_lowercase())
            }
            'd' => "0-9".into(),
            's' => r"\x20\x09-\x0d".into(),
            'w' => "a-zA-Z0-9_".into(),
            'h' => r"\x20\x09\x{a0}\x{1680}\x{180e}\x{2000}-\x{200a}\x{202f}\x{205f}\x{3000}".into(),
            'v' => format!(r"\x0a-\x0d{RARE_LINE_ENDS}"),
            'p' => self.property()?,
            _ => return self.escaped_letter(letter).map(Item::Letter),
        };
        Ok(Item::Class(format!("[{}{members}]", if letter.is_ascii_uppercase() { "^" } else { "" })))
    }

    fn escaped_letter(&mut self, letter: char) -> Result<char> {
        let code = match letter {
            'a' => Some(7),
            't' => Some(9),
            'n' => Some(10),
            'f' => Some(12),
            'r' => Some(13),
            'e' => Some(27),
            'c' => self.next().map(|control| u32::from(control) ^ 64),
            '0' => {
                let most = if matches!(self.peek(), Some('0'..='3')) { 3 } else { 2 };
                self.digits(8, 1, most)
            }
            'x' if self.eat('{') => self.digits(16, 1, usize::MAX).filter(|code| *code <= 0x10_ffff && self.eat('}')),
            'x' => self.digits(16, 2, 2),
            'u' => match self.digits(16, 4, 4) {
                Some(high @ 0xd800..0xdc00) if self.eat_all(r"\u") => match self.digits(16, 4, 4) {
                    Some(low @ 0xdc00..0xe000) => Some(0x1_0000 + ((high - 0xd800) << 10) + (low - 0xdc00)),
                    other => other.and(Some(high)),
                },
                other => other,
            },
            'N' => return Err(Unsupported(r"\N".into())),
            _ => (!letter.is_ascii_alphanumeric()).then_some(letter.into()),
        };
        let code = code.ok_or(Syntax("a backslash is not followed by a valid escape"))?;
        char::from_u32(code).ok_or_else(|| Unsupported("half of a surrogate pair".into()))
    }

    fn digits(&mut self, radix: u32, least: usize, most: usize) -> Option<u32> {
        let digits: String = std::iter::from_fn(|| self.next_if(|digit| digit.is_digit(radix))).take(most).collect();
        u32::from_str_radix(&digits, radix).ok().filter(|_| digits.len() >= least)
    }

    /// Parses the property after `\p`, and returns the members of its class.
    fn property(&mut self) -> Result<String> {
        let name: String = if self.eat('{') {
            let name = std::iter::from_fn(|| self.next_if(|letter| letter != '}')).collect();
            self.eat('}').then_some(name).ok_or(Syntax(r"a \p{ is not closed"))?
        } else {
            self.next().into_iter().collect()
        };
        let members = self.members_of(&name)?;
        self.grow(if members.contains(r"\p") { SIZE_OF_UNICODE_CLASS } else { 1 })?;
        Ok(match members.as_str() {
            "a-z" | "A-Z" if self.flags.ignores_case => "a-zA-Z".into(),
            r"\p{Lu}" | r"\p{Ll}" | r"\p{Lt}" if self.flags.ignores_case => r"\p{LC}".into(),
            r"\p{Lowercase}" | r"\p{Uppercase}" if self.flags.ignores_case => r"\p{Cased}".into(),
            _ => members,
        })
    }

    fn members_of(&self, name: &str) -> Result<String> {
        let unicode = |name: &str| format!(r"\p{{{name}}}");
        let category = |name: &str| CATEGORIES.split(' ').find(|own| *own == name).map(unicode);
        let posix = |name: &str| POSIX_CLASSES.iter().find(|(own, ..)| *own == name);
        let script = |name: &str| {
            let is_word = !name.is_empty() && name.chars().all(|letter| letter.is_ascii_alphabetic() || letter == '_');
            Some(unicode(&format!("sc={name}"))).filter(|class| is_word && regex::Regex::new(class).is_ok())
        };
        let members = if let Some((key, value)) = name.split_once('=') {
            match key.to_ascii_lowercase().as_str() {
                "sc" | "script" => script(value),
                "gc" | "general_category" => category(value),
                _ => None,
            }
        } else if let Some(name) = name.strip_prefix("Is") {
            let property = PROPERTIES.into_iter().find(|own| own.eq_ignore_ascii_case(name)).map(unicode);
            property.or_else(|| Some(posix(name)?.2.into())).or_else(|| category(name)).or_else(|| script(name))
        } else if let Some((_, in_ascii, in_unicode)) = posix(name) {
            Some(if self.flags.unicode_classes { in_unicode } else { in_ascii }.to_string())
        } else {
            match name {
                "javaLowerCase" => Some(unicode("Lowercase")),
                "javaUpperCase" => Some(unicode("Uppercase")),
                "javaAlphabetic" => Some(unicode("Alphabetic")),
                "javaLetter" => Some(unicode("L")),
                "javaDigit" => Some(unicode("Nd")),
                "javaLetterOrDigit" | "LD" => Some(unicode("L") + &unicode("Nd")),
                _ => category(name),
            }
        };
        let may_be_javas = name.contains('=')
            || ["Is", "In", "java"].iter().any(|start| name.starts_with(start))
            || ["Cs", "L1", "all"].contains(&name);
        members.ok_or_else(|| match may_be_javas {
            true => Unsupported(format!("the property {name}")),
            false => Syntax(r"a \p names no property"),
        })
    }

    fn letter(&mut self, letter: char) -> Result<String> {
        self.grow(1)?;
        Ok(match self.flags.ignores_case {
            true => self.folded(format!("[{}]", self.in_both_cases(letter, letter))),
            false => escaped(letter),
        })
    }

    /// Formats a range for a character class. Under `(?i)`, adds the other case of its ASCII letters.
    fn in_both_cases(&self, from: char, to: char) -> String {
        let mut members = format!("{}-{}", escaped(from), escaped(to));
        if self.flags.ignores_case {
            let letters = (from..=to.min('z')).filter(char::is_ascii_alphabetic);
            members.extend(letters.map(|letter| char::from(letter as u8 ^ 0x20)));
        }
        members
    }

    /// Under `(?iu)` a class has all cases of its letters.
    fn folded(&self, class: String) -> String {
        if self.flags.ignores_case && self.flags.unicode_case { format!("(?i:{class})") } else { class }
    }

    fn nested<T>(&mut self, read: fn(&mut Reader) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(Unsupported(format!("more than {DEPTH_MAX} nested groups and classes")));
        }
        self.depth += 1;
        let inner = read(self);
        self.depth -= 1;
        inner
    }

    fn grow(&mut self, size: usize) -> Result<()> {
        self.size = self.size.saturating_add(size);
        if self.size > SIZE_MAX { Err(Unsupported("a pattern of this size".into())) } else { Ok(()) }
    }

    /// Returns the next character without consuming it. Under `(?x)`, first skips white space and comments.
    fn peek(&mut self) -> Option<char> {
        let mut is_comment = false;
        loop {
            match *self.letters.get(self.at)? {
                letter if !self.flags.comments => return Some(letter),
                '\n' => is_comment = false,
                '\r' if !self.flags.unix_lines => is_comment = false,
                '#' => is_comment = true,
                ' ' | '\t'..='\r' => {}
                letter if !is_comment => return Some(letter),
                _ => {}
            }
            self.at += 1;
        }
    }

    fn next_raw(&mut self) -> Option<char> {
        self.letters.get(self.at).copied().inspect(|_| self.at += 1)
    }

    fn next_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        self.peek().filter(|letter| is_wanted(*letter)).inspect(|_| self.at += 1)
    }

    fn next(&mut self) -> Option<char> {
        self.next_if(|_| true)
    }

    fn eat(&mut self, wanted: char) -> bool {
        self.next_if(|letter| letter == wanted).is_some()
    }

    /// Consumes the ASCII string `wanted` if it comes next, without skipping white space. Returns whether it did.
    fn eat_all(&mut self, wanted: &str) -> bool {
        let is_there = self.letters[self.at..].iter().copied().take(wanted.len()).eq(wanted.chars());
        self.at += if is_there { wanted.len() } else { 0 };
        is_there
    }
}

fn escaped(letter: char) -> String {
    if letter.is_ascii_alphanumeric() { letter.into() } else { format!(r"\x{{{:x}}}", u32::from(letter)) }
}
