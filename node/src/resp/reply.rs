//! Writes replies in RESP2 and RESP3 (networking.c `addReply*`).

/// The version of the protocol, which a client chooses with HELLO.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Protocol {
    /// RESP2, which every client uses at first.
    #[default]
    Resp2,
    /// RESP3, which a client selects with `HELLO 3`.
    Resp3,
}

/// A client's output buffer, with methods that write replies to it.
///
/// The first `sent` bytes of the buffer have been sent already.
#[derive(Debug)]
pub struct Reply {
    buf: Vec<u8>,
    sent: usize,
    /// The length of the buffer when its first bytes were sent.
    len_at_first_send: usize,
    /// If more bytes than this wait to be sent, nothing is added.
    limit: usize,
    /// Whether something was not added because of the limit.
    cut: bool,
    /// The code of the last error that was written (`ERR`, `WRONGTYPE`, ...), until
    /// [`Reply::take_failure`] is called.
    failure: Option<Box<str>>,
    /// How maps, sets, nulls, doubles and verbatim strings are written.
    pub protocol: Protocol,
}

impl Default for Reply {
    fn default() -> Self {
        Self::new(Protocol::default())
    }
}

impl Reply {
    /// Returns an empty buffer without a limit.
    pub fn new(protocol: Protocol) -> Self {
        Self {
            buf: Vec::new(),
            sent: 0,
            len_at_first_send: 0,
            limit: usize::MAX,
            cut: false,
            failure: None,
            protocol,
        }
    }

    /// Returns an empty buffer with the limit and the protocol of this one.
    pub(crate) fn another(&self) -> Self {
        Self { limit: self.limit, ..Self::new(self.protocol) }
    }

    /// Limits the bytes that wait to be sent. The limit may be exceeded by one part of a reply.
    /// Later parts are lost, and the connection must be closed (see [`Reply::is_cut`]).
    pub(crate) fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Returns whether a part of a reply was lost because of the limit.
    pub(crate) fn is_cut(&self) -> bool {
        self.cut
    }

    /// Returns the bytes that wait to be sent.
    pub fn pending(&self) -> &[u8] {
        &self.buf[self.sent..]
    }

    /// Notes that `n` bytes have been sent.
    pub(crate) fn advance(&mut self, n: usize) {
        if self.sent == 0 {
            self.len_at_first_send = self.buf.len();
        }
        self.sent += n;
        if self.sent >= self.buf.len() {
            self.buf.clear();
            self.sent = 0;
            if self.buf.capacity() > KEPT_CAPACITY {
                // The allocator keeps a freed buffer for the next long reply. If the buffer shrank, its
                // pages would go back to the system.
                self.buf = Vec::with_capacity(KEPT_CAPACITY);
            }
        } else if self.sent > KEPT_CAPACITY
            && self.sent > self.buf.len() / 2
            && self.buf.len() > self.len_at_first_send
        {
            // The remaining bytes move to the front. They are fewer than the bytes that were sent
            // since the last move. A buffer that does not grow needs no move.
            self.buf.drain(..self.sent);
            self.sent = 0;
        }
    }

    /// Frees the buffer if it is empty, unless it is small.
    pub(crate) fn release_spare(&mut self) {
        const SMALL: usize = 1024;
        if self.buf.is_empty() && self.buf.capacity() > SMALL {
            self.buf = Vec::new();
        }
    }

    /// Returns the bytes that wait to be sent, and drops the buffer.
    pub fn into_bytes(mut self) -> Vec<u8> {
        self.buf.drain(..self.sent);
        self.buf
    }

    /// Returns the memory of the buffer in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.buf.capacity()
    }

    /// Returns the code of the last error that was written since the last call.
    pub(crate) fn take_failure(&mut self) -> Option<Box<str>> {
        self.failure.take()
    }

    /// Notes that the statistics have counted the last error already: [`Reply::take_failure`]
    /// returns an empty code for it.
    pub(crate) fn set_counted(&mut self) {
        if let Some(code) = &mut self.failure {
            *code = Box::default();
        }
    }

    /// Returns the current end of the buffer, for [`Reply::truncate`].
    pub(crate) fn mark(&self) -> usize {
        self.buf.len()
    }

    /// Removes everything that was written since `mark` was taken.
    pub(crate) fn truncate(&mut self, mark: usize) {
        self.buf.truncate(mark);
        self.cut &= self.buf.len() - self.sent > self.limit;
    }

    /// Returns everything that was written since `mark` was taken.
    pub(crate) fn since(&self, mark: usize) -> &[u8] {
        &self.buf[mark.min(self.buf.len())..]
    }

    /// Writes something in front of everything that was written since `mark` was taken. So the head
    /// of an array can follow its elements, if their number is known only then.
    pub(crate) fn in_front(&mut self, mark: usize, write: impl FnOnce(&mut Self)) {
        let end = self.buf.len();
        write(self);
        let written = self.buf.len() - end;
        self.buf[mark..].rotate_right(written);
    }

    /// Writes a status line. `line` must not contain a line end.
    pub(crate) fn status_bytes(&mut self, line: &[u8]) {
        self.line(b'+', line);
    }

    /// Writes bytes that are already encoded.
    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        if self.has_room() {
            self.buf.extend_from_slice(bytes);
        }
    }

    /// Makes room for this number of further bytes.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.buf.reserve(bytes);
    }

    fn has_room(&mut self) -> bool {
        let room = self.buf.len() - self.sent <= self.limit;
        self.cut |= !room;
        room
    }

    /// Writes `+OK`.
    pub(crate) fn ok(&mut self) {
        self.raw(b"+OK\r\n");
    }

    /// Writes a status line.
    pub(crate) fn status(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }

    /// Writes an error line. If `text` starts with `-`, its code follows (`-WRONGTYPE ...`).
    /// Otherwise the line gets the code `ERR`, as in Redis. Line ends in `text` become blanks,
    /// because it may quote a client.
    pub(crate) fn error(&mut self, text: impl AsRef<[u8]>) {
        let text = text.as_ref();
        if !text.starts_with(b"-") {
            self.raw(b"-ERR ");
        }
        let code = text
            .strip_prefix(b"-")
            .map_or(&b"ERR"[..], |rest| rest.split(|b| b.is_ascii_whitespace()).next().unwrap_or(rest));
        self.failure = Some(String::from_utf8_lossy(code).into());
        if self.has_room() {
            self.buf.extend(text.iter().map(|&b| if b == b'\r' || b == b'\n' { b' ' } else { b }));
        }
        self.raw(b"\r\n");
    }

    /// Writes an integer.
    pub(crate) fn int(&mut self, n: i64) {
        self.header(b':', n);
    }

    /// Writes a length as an integer.
    pub fn len(&mut self, n: usize) {
        self.int(i64::try_from(n).unwrap_or(i64::MAX));
    }

    /// Writes a bulk string.
    pub fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        if self.has_room() {
            self.buf.reserve(bytes.len() + 32);
            self.add_line(b'$', itoa::Buffer::new().format(bytes.len()).as_bytes());
            self.buf.extend_from_slice(bytes);
            self.buf.extend_from_slice(b"\r\n");
        }
    }

    /// Writes an integer as a bulk string.
    pub(crate) fn bulk_int(&mut self, n: i64) {
        self.bulk(itoa::Buffer::new().format(n));
    }

    /// Writes a null value.
    pub(crate) fn null(&mut self) {
        match self.protocol {
            Protocol::Resp2 => self.raw(b"$-1\r\n"),
            Protocol::Resp3 => self.raw(b"_\r\n"),
        }
    }

    /// Writes a null array, which EXEC answers if the transaction was not run.
    pub(crate) fn null_array(&mut self) {
        match self.protocol {
            Protocol::Resp2 => self.raw(b"*-1\r\n"),
            Protocol::Resp3 => self.raw(b"_\r\n"),
        }
    }

    /// Writes the head of an array of `n` elements.
    pub fn array(&mut self, n: usize) {
        self.header(b'*', n as i64);
    }

    /// Writes the head of a map of `n` pairs. RESP2 has an array of twice this length instead.
    pub(crate) fn map(&mut self, n: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', 2 * n as i64),
            Protocol::Resp3 => self.header(b'%', n as i64),
        }
    }

    /// Writes the head of a set of `n` elements. RESP2 has an array instead.
    pub(crate) fn set(&mut self, n: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', n as i64),
            Protocol::Resp3 => self.header(b'~', n as i64),
        }
    }

    /// Writes the head of a push message of `n` elements. RESP2 has an array instead.
    pub(crate) fn push(&mut self, n: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', n as i64),
            Protocol::Resp3 => self.header(b'>', n as i64),
        }
    }

    /// Writes a boolean. RESP2 has the integers 1 and 0 instead.
    pub(crate) fn boolean(&mut self, value: bool) {
        match (self.protocol, value) {
            (Protocol::Resp2, _) => self.int(i64::from(value)),
            (Protocol::Resp3, true) => self.raw(b"#t\r\n"),
            (Protocol::Resp3, false) => self.raw(b"#f\r\n"),
        }
    }

    /// Writes a floating point number in its shortest form. RESP2 has a bulk string instead.
    pub fn double(&mut self, value: f64) {
        self.double_as(super::shortest_text(value));
    }

    /// Writes a floating point number without an exponent. RESP2 has a bulk string instead.
    pub(crate) fn plain_double(&mut self, value: f64) {
        self.double_as(super::plain_text(value));
    }

    fn double_as(&mut self, text: String) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => {
                self.line(b',', text.as_bytes());
            }
        }
    }

    /// Writes an integer of any size. RESP2 has a bulk string instead.
    pub(crate) fn big_number(&mut self, digits: &[u8]) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(digits),
            Protocol::Resp3 => self.line(b'(', digits),
        }
    }

    /// Writes a verbatim string of the format `txt`, which is text for people. RESP2 has a bulk
    /// string instead.
    pub(crate) fn verbatim(&mut self, text: impl AsRef<[u8]>) {
        self.verbatim_as(b"txt", text);
    }

    /// Writes a verbatim string. The name of its format has three letters.
    pub(crate) fn verbatim_as(&mut self, format: &[u8], text: impl AsRef<[u8]>) {
        let text = text.as_ref();
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => {
                let letter = |i: usize| format.get(i).copied().unwrap_or(b' ');
                self.header(b'=', text.len() as i64 + 4);
                self.raw(&[letter(0), letter(1), letter(2), b':']);
                self.raw(text);
                self.raw(b"\r\n");
            }
        }
    }

    fn header(&mut self, kind: u8, n: i64) {
        self.line(kind, itoa::Buffer::new().format(n).as_bytes());
    }

    /// Writes a line that begins with the letter of its type, if there is room.
    fn line(&mut self, kind: u8, text: &[u8]) {
        if self.has_room() {
            self.add_line(kind, text);
        }
    }

    fn add_line(&mut self, kind: u8, text: &[u8]) {
        self.buf.push(kind);
        self.buf.extend_from_slice(text);
        self.buf.extend_from_slice(b"\r\n");
    }
}

/// The capacity in bytes that an empty buffer keeps.
const KEPT_CAPACITY: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn written(protocol: Protocol, f: impl FnOnce(&mut Reply)) -> String {
        let mut reply = Reply { protocol, ..Reply::default() };
        f(&mut reply);
        String::from_utf8_lossy(reply.pending()).into_owned()
    }

    #[test]
    fn resp3_types_fall_back_in_resp2() {
        let all = |r: &mut Reply| {
            r.map(1);
            r.set(1);
            r.null();
            r.boolean(true);
            r.double(1.5);
            r.verbatim("a");
        };
        assert_eq!(written(Protocol::Resp2, all), "*2\r\n*1\r\n$-1\r\n:1\r\n$3\r\n1.5\r\n$1\r\na\r\n");
        assert_eq!(written(Protocol::Resp3, all), "%1\r\n~1\r\n_\r\n#t\r\n,1.5\r\n=5\r\ntxt:a\r\n");
    }

    #[test]
    fn an_error_is_one_line() {
        assert_eq!(written(Protocol::Resp2, |r| r.error("a\r\nb")), "-ERR a  b\r\n");
        assert_eq!(written(Protocol::Resp2, |r| r.error("-MOVED 1 h:1")), "-MOVED 1 h:1\r\n");
    }

    #[test]
    fn nothing_is_written_beyond_the_limit() {
        let mut reply = Reply::default();
        reply.set_limit(10);
        reply.status("12345");
        let mark = reply.mark();
        reply.status("9");
        assert!(!reply.is_cut());
        reply.error("x");
        reply.double(0.5);
        reply.bulk(vec![b'x'; 1000]);
        assert!(reply.is_cut());
        assert_eq!(reply.pending(), b"+12345\r\n+9\r\n");
        reply.truncate(mark);
        assert!(!reply.is_cut(), "what nobody wants is not missed");
    }

    #[test]
    fn the_head_of_an_array_can_come_last() {
        let all = |reply: &mut Reply| {
            reply.int(7);
            let mark = reply.mark();
            reply.in_front(mark, |reply| reply.array(0));
            reply.bulk("a");
            reply.in_front(mark, |reply| reply.map(1));
        };
        assert_eq!(written(Protocol::Resp2, all), ":7\r\n*2\r\n*0\r\n$1\r\na\r\n");
    }

    #[test]
    fn output_that_is_never_sent_completely_does_not_pile_up() {
        let mut reply = Reply::default();
        reply.raw(b"x");
        for _ in 0..100 {
            reply.raw(&[0; 100_000]);
            reply.advance(100_000);
        }
        assert!(reply.capacity() < 500_000);
    }

    #[test]
    fn sent_bytes_are_dropped() {
        let mut reply = Reply::default();
        reply.status("abc");
        reply.advance(2);
        assert_eq!(reply.pending(), b"bc\r\n");
        reply.advance(4);
        assert!(reply.pending().is_empty());
        assert_eq!(reply.mark(), 0);
    }
}
