//! Reads YAML as a stream of events, in which each alias is replaced by the node that it names.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use saphyr_parser::{Event, Marker, Parser, ScanError, StrInput};

/// Aliases of aliases grow exponentially, so all of them together may repeat only this much.
const MAX_REPEATED_BYTES: usize = 1 << 20;

/// Readers may recurse, so the nesting is limited.
const MAX_DEPTH: usize = 64;

/// The events of a YAML text.
pub(super) struct Events<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// All events so far, including those of an alias that are still to be returned.
    events: Vec<Event<'a>>,
    returned: usize,
    /// Where the parser's last event is. So an error in a repeated node names the line of its alias.
    at: Marker,
    /// The anchor and the first event of each collection that has not ended. Anchor 0 is none.
    open: Vec<(usize, usize)>,
    anchors: BTreeMap<usize, Range<usize>>,
    repeated_bytes: usize,
}

impl<'a> Events<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            parser: Parser::new_from_str(text),
            events: Vec::new(),
            returned: 0,
            at: Marker::new(0, 1, 0),
            open: Vec::new(),
            anchors: BTreeMap::new(),
            repeated_bytes: 0,
        }
    }

    /// Returns the next event and its position. After the end, that is `StreamEnd`.
    pub(super) fn next_event(&mut self) -> Result<(Event<'a>, Marker), ScanError> {
        if self.returned == self.events.len() {
            let Some((event, span)) = self.parser.next_event().transpose()? else {
                return Ok((Event::StreamEnd, self.at));
            };
            self.at = span.start;
            self.push(event).map_err(|cause| ScanError::new_str(span.start, cause))?;
        }
        self.returned += 1;
        Ok((self.events[self.returned - 1].clone(), self.at))
    }

    fn push(&mut self, event: Event<'a>) -> Result<(), &'static str> {
        let index = self.events.len();
        let completed = match event {
            Event::Alias(anchor) => return self.repeat(anchor),
            Event::Scalar(_, _, anchor, _) => Some((anchor, index)),
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                self.open.push((anchor, index));
                None
            }
            Event::SequenceEnd | Event::MappingEnd => self.open.pop(),
            _ => None,
        };
        self.anchors.extend(completed.map(|(anchor, first)| (anchor, first..index + 1)));
        self.events.push(event);
        if self.open.len() > MAX_DEPTH { Err("the nesting is too deep") } else { Ok(()) }
    }

    fn repeat(&mut self, anchor: usize) -> Result<(), &'static str> {
        let node = self.anchors.get(&anchor).ok_or("an alias names the value that contains it")?;
        for index in node.clone() {
            let event = self.events[index].clone();
            let text_bytes = if let Event::Scalar(text, ..) = &event { text.len() } else { 0 };
            self.repeated_bytes += size_of::<Event<'_>>() + text_bytes;
            if self.repeated_bytes > MAX_REPEATED_BYTES {
                return Err("the aliases repeat too many values");
            }
            self.push(event)?;
        }
        Ok(())
    }
}
