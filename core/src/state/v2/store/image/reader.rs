//! A JSON pull parser for the v2 dump. It has no nesting limit, because the key tree has none.

use crate::base::scan;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

/// A syntax or schema error in a dump.
#[derive(Debug, thiserror::Error)]
#[error("byte {offset}: {message}")]
pub(super) struct ParseError {
    offset: usize,
    message: &'static str,
}

/// Parses JSON text. It is strict, except for members that are skipped.
pub(super) struct DumpReader<'a> {
    text: &'a str,
    offset: usize,
}

impl<'a> DumpReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Result<Self, ParseError> {
        let text = str::from_utf8(bytes)
            .map_err(|e| ParseError { offset: e.valid_up_to(), message: "expected UTF-8" })?;
        Ok(Self { text, offset: 0 })
    }

    /// Returns an error at the current position.
    pub(super) fn malformed(&self, message: &'static str) -> ParseError {
        ParseError { offset: self.offset, message }
    }

    /// Consumes `punct` if it comes next, and returns whether it did.
    pub(super) fn eat(&mut self, punct: u8) -> bool {
        self.peek();
        self.eat_byte(punct)
    }

    pub(super) fn expect(&mut self, punct: u8, message: &'static str) -> Result<(), ParseError> {
        if self.eat(punct) { Ok(()) } else { Err(self.malformed(message)) }
    }

    pub(super) fn eat_null(&mut self) -> bool {
        self.eat_word("null")
    }

    /// Consumes the next member name and its colon, or returns `None` at the end of the object.
    pub(super) fn next_member(&mut self, first: bool) -> Result<Option<Cow<'a, str>>, ParseError> {
        if self.eat(b'}') {
            return Ok(None);
        }
        if !first {
            self.expect(b',', "expected a comma or the end of the object")?;
        }
        let name = self.string()?;
        self.expect(b':', "expected a colon")?;
        Ok(Some(name))
    }

    /// Moves to the next item of an array. Returns false at the end of the array.
    pub(super) fn next_item(&mut self, first: bool) -> Result<bool, ParseError> {
        if self.eat(b']') {
            return Ok(false);
        }
        if !first {
            self.expect(b',', "expected a comma or the end of the array")?;
        }
        Ok(true)
    }

    pub(super) fn number(&mut self) -> Result<u64, ParseError> {
        let start = self.offset;
        self.peek();
        let digits = self.take_while(|byte| byte.is_ascii_digit());
        let append =
            |number: u64, digit: &u8| number.checked_mul(10)?.checked_add(u64::from(digit - b'0'));
        let number = digits.iter().try_fold(0, append).filter(|_| !digits.is_empty());
        number.ok_or(ParseError { offset: start, message: "expected a 64-bit number" })
    }

    pub(super) fn boolean(&mut self) -> Result<bool, ParseError> {
        if self.eat_word("true") {
            Ok(true)
        } else if self.eat_word("false") {
            Ok(false)
        } else {
            Err(self.malformed("expected true or false"))
        }
    }

    /// Parses a string. It is copied only if it has escapes, which is rare.
    pub(super) fn string(&mut self) -> Result<Cow<'a, str>, ParseError> {
        self.expect(b'"', "expected a string")?;
        let plain = self.plain();
        if self.eat_byte(b'"') {
            return Ok(plain.into());
        }
        let mut text = String::from(plain);
        loop {
            match self.next() {
                Some(b'"') => return Ok(text.into()),
                Some(b'\\') => text.push(self.escape()?),
                _ => return Err(self.malformed("expected the end of the string")),
            }
            text.push_str(self.plain());
        }
    }

    /// Consumes the text up to the next quote, backslash or control character.
    fn plain(&mut self) -> &'a str {
        let rest = &self.text[self.offset..];
        let ends = |word| {
            scan::mask_eq(word, b'"') | scan::mask_eq(word, b'\\') | scan::mask_lt(word, b' ')
        };
        let plain = &rest[..scan::first_match(rest.as_bytes(), ends)];
        self.offset += plain.len();
        plain
    }

    /// Parses a string of hex-encoded bytes.
    pub(super) fn hex(&mut self) -> Result<Vec<u8>, ParseError> {
        let text = self.string()?;
        let byte = |pair: &[u8]| match pair {
            [high, low] => {
                let digit = |digit: u8| char::from(digit).to_digit(16);
                u8::try_from(digit(*high)? * 16 + digit(*low)?).ok()
            }
            _ => None,
        };
        let bytes: Option<Vec<u8>> = text.as_bytes().chunks(2).map(byte).collect();
        bytes.ok_or_else(|| self.malformed("expected hexadecimal bytes"))
    }

    /// Skips a value of any kind. It is checked only as far as needed to find its end.
    pub(super) fn skip(&mut self) -> Result<(), ParseError> {
        let mut depth = 0_usize;
        loop {
            match self.peek() {
                Some(b'"') => drop(self.string()?),
                Some(b'{' | b'[') => {
                    self.offset += 1;
                    depth += 1;
                }
                Some(b'}' | b']') if depth > 0 => {
                    self.offset += 1;
                    depth -= 1;
                }
                Some(b',' | b':') if depth > 0 => self.offset += 1,
                Some(b'-' | b'0'..=b'9' | b'a'..=b'z') => {
                    self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
                }
                _ => return Err(self.malformed("expected a value")),
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }

    /// Checks that only white space follows.
    pub(super) fn end(&mut self) -> Result<(), ParseError> {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(self.malformed("expected the end of the text")),
        }
    }

    /// Parses an escape after its backslash. A lone surrogate becomes U+FFFD, as in Go.
    fn escape(&mut self) -> Result<char, ParseError> {
        Ok(match self.next() {
            Some(punct @ (b'"' | b'\\' | b'/')) => char::from(punct),
            Some(b'b') => '\x08',
            Some(b'f') => '\x0c',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => {
                let unit = self.code_unit()?;
                let after = self.offset;
                if (0xd800..0xdc00).contains(&unit) && self.rest().starts_with(b"\\u") {
                    self.offset += 2;
                    let low = self.code_unit()?;
                    if (0xdc00..0xe000).contains(&low) {
                        let code = 0x1_0000 + ((unit - 0xd800) << 10) + (low - 0xdc00);
                        return Ok(char::from_u32(code).unwrap_or('\u{fffd}'));
                    }
                    self.offset = after;
                }
                char::from_u32(unit).unwrap_or('\u{fffd}')
            }
            _ => return Err(self.malformed("expected an escape sequence")),
        })
    }

    /// Parses the four hex digits of a `\u` escape.
    fn code_unit(&mut self) -> Result<u32, ParseError> {
        let mut unit = 0;
        for _ in 0..4 {
            let digit = self.next().and_then(|byte| char::from(byte).to_digit(16));
            unit = unit * 16 + digit.ok_or_else(|| self.malformed("expected a hex digit"))?;
        }
        Ok(unit)
    }

    fn eat_word(&mut self, word: &str) -> bool {
        self.peek();
        let found = self.rest().starts_with(word.as_bytes());
        self.offset += if found { word.len() } else { 0 };
        found
    }

    /// Skips white space, and returns the next byte without consuming it.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.offset) {
                Some(b' ' | b'\t' | b'\r' | b'\n') => self.offset += 1,
                next => return next.copied(),
            }
        }
    }

    fn next(&mut self) -> Option<u8> {
        let byte = self.rest().first().copied();
        self.offset += usize::from(byte.is_some());
        byte
    }

    fn eat_byte(&mut self, byte: u8) -> bool {
        let found = self.rest().first() == Some(&byte);
        self.offset += usize::from(found);
        found
    }

    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.offset..]
    }

    fn take_while(&mut self, predicate: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = self.rest();
        let length = rest.iter().position(|byte| !predicate(*byte)).unwrap_or(rest.len());
        self.offset += length;
        &rest[..length]
    }
}
