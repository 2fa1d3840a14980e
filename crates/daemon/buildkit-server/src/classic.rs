//! The text output of Docker's classic builder (`POST /build`).

use builder::{ClassicEvent, Error, Event};
use engine_json::Channel;
use image::{Digest, Progress, Reference};

use crate::stage_order::StageOrder;

/// The lines of output that an error repeats.
const EXCERPT_LINES: usize = 10;
/// Limit for their length, as a line can be endless.
const EXCERPT_BYTES: usize = 4 << 10;

/// A part of a build's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Text for the user.
    Text(String),
    /// Progress of pulling a base image.
    Pull(Progress),
    /// The ID of the finished image.
    Image(Digest),
}

impl Output {
    /// Returns the last parts of a build that has stored an image.
    pub fn of_image(id: Digest, names: &[Reference]) -> Vec<Self> {
        let built = Self::Text(format!("Successfully built {}\n", id.short()));
        let tagged =
            names.iter().map(|name| Self::Text(format!("Successfully tagged {}\n", name.familiar())));
        [Self::Image(id), built].into_iter().chain(tagged).collect()
    }
}

/// Converts events to text, one stage after the other.
#[derive(Debug, Default)]
pub(crate) struct TextPrinter {
    order: StageOrder,
    is_parsed: bool,
    has_printed: bool,
    /// The number of instructions, and of those that have begun.
    instructions: usize,
    begun: usize,
    /// The starts of characters that continue in the next part of the output.
    unfinished_stdout: Vec<u8>,
    unfinished_stderr: Vec<u8>,
    /// The last lines of the running command.
    excerpt: String,
}

impl TextPrinter {
    /// Returns the output that follows an event.
    pub fn push(&mut self, event: Event) -> Vec<Output> {
        let parts: Vec<_> =
            self.order.push(event).into_iter().filter_map(|event| self.format(event)).collect();
        self.has_printed |= !parts.is_empty();
        parts
    }

    /// Returns the output after the last event. Once a Dockerfile is valid, there is some: clients expect the errors of
    /// instructions after it, and not as the status of the response.
    pub fn finish(&self) -> Vec<Output> {
        Vec::from_iter((self.is_parsed && !self.has_printed).then(|| Output::Text("\n".to_owned())))
    }

    fn format(&mut self, event: Event) -> Option<Output> {
        match event {
            Event::Parsed => {
                self.is_parsed = true;
                None
            }
            Event::Planned { args, stages: _, instructions } => {
                self.instructions = instructions;
                let note = (std::mem::take(&mut self.begun) > 0)
                    .then(|| "# Repeating earlier steps, as a cache mount has changed\n".to_owned());
                let lines =
                    args.into_iter().filter_map(|text| self.format_classic(ClassicEvent::Instruction(text)));
                Some(note.into_iter().chain(lines).collect::<String>())
                    .filter(|text| !text.is_empty())
                    .map(Output::Text)
            }
            Event::Classic { event, .. } => self.format_classic(event).map(Output::Text),
            Event::Log { channel, bytes, .. } => Some(Output::Text(self.format_log(channel, &bytes))),
            Event::Pull { progress, .. } => Some(Output::Pull(progress)),
            Event::Warning(text) => Some(Output::Text(format!("[Warning] {text}\n"))),
            Event::Started { .. } | Event::Transferred { .. } | Event::Finished { .. } => None,
        }
    }

    fn format_classic(&mut self, event: ClassicEvent) -> Option<String> {
        match event {
            ClassicEvent::Step(_) | ClassicEvent::StageFinished => None,
            ClassicEvent::Instruction(text) => {
                self.begun += 1;
                Some(format!("Step {}/{} : {text}\n", self.begun, self.instructions))
            }
            ClassicEvent::Triggers(count) => Some(format!("# Executing {count} build triggers\n")),
            ClassicEvent::CacheHit => Some(" ---> Using cache\n".to_owned()),
            ClassicEvent::Container(id) => {
                self.excerpt.clear();
                Some(format!(" ---> Running in {}\n", format::short_id(&id)))
            }
            ClassicEvent::IntermediateImage(id) => Some(format!(" ---> {}\n", id.short())),
        }
    }

    fn format_log(&mut self, channel: Channel, bytes: &[u8]) -> String {
        let is_stderr = channel == Channel::Stderr;
        let unfinished = if is_stderr { &mut self.unfinished_stderr } else { &mut self.unfinished_stdout };
        let text = decode_text(unfinished, bytes);
        self.excerpt.push_str(&text);
        keep_last_lines(&mut self.excerpt);
        // Clients tell the streams apart by Docker's color.
        if is_stderr { format!("\x1b[91m{text}\x1b[0m") } else { text }
    }

    /// Adds the last lines of a failed command to its error.
    pub fn add_excerpt(&self, mut error: Error) -> Error {
        if let Error::CommandFailed { output, .. } = &mut error {
            self.excerpt.trim_end().clone_into(output);
        }
        error
    }
}

/// Decodes a part of a stream. A character that continues in the next part is kept in `unfinished`.
fn decode_text(unfinished: &mut Vec<u8>, part: &[u8]) -> String {
    unfinished.extend_from_slice(part);
    let start = unfinished.iter().rposition(|byte| !(0x80..0xc0).contains(byte)).unwrap_or(0);
    let length = match unfinished.get(start) {
        Some(0xf0..=0xf7) => 4,
        Some(0xe0..=0xef) => 3,
        Some(0xc0..=0xdf) => 2,
        Some(_) | None => 1,
    };
    let end = if unfinished.len() - start < length { start } else { unfinished.len() };
    let text = String::from_utf8_lossy(&unfinished[..end]).into_owned();
    unfinished.drain(..end);
    text
}

fn keep_last_lines(text: &mut String) {
    let start = text.trim_end().rmatch_indices('\n').nth(EXCERPT_LINES - 1).map_or(0, |(at, _)| at + 1);
    let mut start = start.max(text.len().saturating_sub(EXCERPT_BYTES));
    while !text.is_char_boundary(start) {
        start += 1;
    }
    text.drain(..start);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standard_error_is_red_except_in_the_excerpt() {
        let mut printer = TextPrinter::default();

        assert_eq!(printer.format_log(Channel::Stdout, b"a"), "a");
        assert_eq!(printer.format_log(Channel::Stderr, b"b"), "\x1b[91mb\x1b[0m");
        assert_eq!(printer.excerpt, "ab");
    }

    #[test]
    fn characters_can_be_split_between_frames() {
        let text = "a€é😀\n".as_bytes();

        for size in 1..text.len() {
            let mut unfinished = Vec::new();
            let parts = text.chunks(size).map(|part| decode_text(&mut unfinished, part));
            assert_eq!(parts.collect::<String>(), "a€é😀\n", "{size}");
        }
        assert_eq!(decode_text(&mut Vec::new(), b"\x80\xff\xffa"), "\u{fffd}\u{fffd}\u{fffd}a");
    }

    #[test]
    fn excerpts_have_the_last_lines() {
        let mut text = (0..30).map(|number| format!("{number}\n")).collect::<String>();

        keep_last_lines(&mut text);

        assert!(text.starts_with("20\n") && text.ends_with("29\n"), "{text}");
        let mut endless = "é".repeat(EXCERPT_BYTES) + "!";
        keep_last_lines(&mut endless);
        assert!(endless.len() <= EXCERPT_BYTES && endless.ends_with("é!"));
    }
}
