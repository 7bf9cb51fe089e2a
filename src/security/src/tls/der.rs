//! Reads ASN.1 as certificates and key stores have it. Some writers of PKCS #12 leave lengths open, so that is read too.

pub const BOOLEAN: u8 = 1;
pub const INTEGER: u8 = 2;
pub const BITS: u8 = 3;
pub const OCTETS: u8 = 4;
pub const OID: u8 = 6;
pub const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;
/// `[0]`, constructed.
pub const CONTEXT: u8 = 0xa0;

const DEPTH_MAX: u8 = 16;

/// What is still to be read.
#[derive(Clone, Copy, Default)]
pub struct Der<'a>(pub &'a [u8]);

#[derive(Clone, Copy)]
pub struct Element<'a> {
    pub tag: u8,
    pub content: &'a [u8],
    /// With tag and length.
    pub whole: &'a [u8],
}

impl<'a> Iterator for Der<'a> {
    type Item = Element<'a>;

    /// Ends at what is malformed.
    fn next(&mut self) -> Option<Element<'a>> {
        let element = first(self.0, DEPTH_MAX)?;
        self.0 = &self.0[element.whole.len()..];
        Some(element)
    }
}

fn first(bytes: &[u8], depth: u8) -> Option<Element<'_>> {
    let [tag, length, rest @ ..] = bytes else { return None };
    let (content, head_and_end) = match usize::from(*length) {
        len @ ..0x80 => (rest.get(..len)?, 2),
        0x80 => {
            let mut len = 0;
            while !rest[len..].starts_with(&[0, 0]) {
                len += first(&rest[len..], depth.checked_sub(1)?)?.whole.len();
            }
            (&rest[..len], 4)
        }
        long @ ..0x85 => {
            let (digits, rest) = rest.split_at_checked(long - 0x80)?;
            (rest.get(..digits.iter().fold(0, |len, digit| len << 8 | usize::from(*digit)))?, 2 + digits.len())
        }
        _ => return None,
    };
    Some(Element { tag: *tag, content, whole: &bytes[..content.len() + head_and_end] })
}

impl<'a> Der<'a> {
    /// The next element, if it has this tag. Otherwise nothing is read.
    pub fn element(&mut self, tag: u8) -> Option<Element<'a>> {
        if self.0.first() == Some(&tag) { self.next() } else { None }
    }

    pub fn bytes(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.element(tag).map(|element| element.content)
    }

    pub fn enter(&mut self, tag: u8) -> Option<Der<'a>> {
        self.bytes(tag).map(Der)
    }

    /// The elements that follow, as long as they are sequences.
    pub fn sequences(mut self) -> impl Iterator<Item = Der<'a>> {
        std::iter::from_fn(move || self.enter(SEQUENCE))
    }

    /// A string of bytes, in one piece or in several.
    pub fn octets(&mut self) -> Option<Vec<u8>> {
        let element = self.next()?;
        let is_in_pieces = element.tag & 0x20 != 0;
        Some(if is_in_pieces {
            Der(element.content).flat_map(|piece| piece.content).copied().collect()
        } else {
            element.content.to_vec()
        })
    }

    pub fn number(&mut self) -> Option<u32> {
        self.tagged_number(INTEGER)
    }

    pub fn tagged_number(&mut self, tag: u8) -> Option<u32> {
        self.bytes(tag)?.iter().try_fold(0_u32, |number, digit| number.checked_mul(256)?.checked_add((*digit).into()))
    }

    /// An object identifier, with dots.
    pub fn oid(&mut self) -> Option<String> {
        let (mut arcs, mut arc) = (Vec::new(), 0_u128);
        for byte in self.bytes(OID)? {
            arc = arc.checked_mul(128)? | u128::from(byte & 0x7f);
            if byte & 0x80 == 0 {
                if arcs.is_empty() {
                    let root = (arc / 40).min(2);
                    arcs.push(root.to_string());
                    arc -= 40 * root;
                }
                arcs.push(std::mem::take(&mut arc).to_string());
            }
        }
        Some(arcs.join("."))
    }
}

/// Whether the bytes are whole elements, down to the innermost. Otherwise a reader would end early, and miss what follows.
pub fn is_well_formed(bytes: &[u8]) -> bool {
    fn check(bytes: &[u8], depth: u8) -> bool {
        let mut elements = Der(bytes);
        elements.all(|it| it.tag & 0x20 == 0 || depth > 0 && check(it.content, depth - 1)) && elements.0.is_empty()
    }
    check(bytes, DEPTH_MAX)
}

/// An element, for contents of less than 64 KiB.
#[cfg(test)]
pub fn write(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let head = match (content.len() as u16).to_be_bytes() {
        [0, len @ ..0x80] => vec![tag, len],
        [0, len] => vec![tag, 0x81, len],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [head, content].concat()
}
