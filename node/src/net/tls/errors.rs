//! Says why TLS has failed, in words that name the certificate.

use std::cell::RefCell;
use std::time::{Duration, Instant};
use std::{fmt, io};

use rustls::{AlertDescription as Alert, Error, InvalidMessage};

use super::verify::take_refusal;
use crate::observe::{Level, Log};

/// Within this time, the log has one warning for each reason, and at most [`MOST_WARNINGS`].
const QUIET: Duration = Duration::from_secs(10);
const MOST_WARNINGS: usize = 16;

thread_local! {
    /// The reasons of recent warnings, and when they were written.
    static WARNED: RefCell<Vec<(String, Instant)>> = const { RefCell::new(Vec::new()) };
}

#[derive(Clone, Debug)]
pub(super) struct TlsError {
    text: String,
    /// Whether the peer has reported the error in TLS.
    is_alert: bool,
}

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TLS: {}", self.text)
    }
}

impl std::error::Error for TlsError {}

pub(super) fn tls_error(text: String) -> io::Error {
    TlsError { text, is_alert: false }.into()
}

impl From<TlsError> for io::Error {
    fn from(error: TlsError) -> Self {
        Self::new(io::ErrorKind::ConnectionAborted, error)
    }
}

/// Whether an error is one that the peer has reported in TLS.
pub fn is_alert(error: &io::Error) -> bool {
    error.get_ref().and_then(|inner| inner.downcast_ref::<TlsError>()).is_some_and(|it| it.is_alert)
}

/// Whether an error comes from TLS, and not from the socket below it.
pub(crate) fn is_tls_error(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<TlsError>())
}

/// Logs that a connection has failed. Peers try again ten times a second, so a reason that repeats has
/// the level `verbose`. So has a connection that only ends, as that of a health check does.
pub(crate) fn log_failure(log: &Log, what: &str, error: &io::Error) {
    let reason = error.to_string();
    let is_new = (is_tls_error(error) || error.kind() == io::ErrorKind::TimedOut)
        && WARNED.with_borrow_mut(|warned| {
            warned.retain(|(_, at)| at.elapsed() < QUIET);
            let is_new = warned.len() < MOST_WARNINGS && warned.iter().all(|(old, _)| *old != reason);
            warned.extend(is_new.then(|| (reason.clone(), Instant::now())));
            is_new
        });
    log.line(if is_new { Level::Warning } else { Level::Verbose }, &format!("{what}: {reason}"));
}

/// Returns the error of a session. `arrived` has the last bytes of the peer. `own_file` holds the
/// certificate that this side shows.
pub(super) fn explain(error: &Error, arrived: &[u8], own_file: Option<&str>) -> io::Error {
    let text = match error {
        Error::InvalidCertificate(_) => take_refusal().unwrap_or_else(|| error.to_string()),
        Error::NoCertificatesPresented => "the peer has shown no certificate".into(),
        Error::AlertReceived(alert) => alerted(*alert, own_file),
        // A server without room for a handshake says so without TLS.
        Error::InvalidMessage(_) if arrived.starts_with(b"-ERR max number of clients") => {
            "the peer refuses the connection: max number of clients reached".into()
        }
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the peer does not speak TLS on this connection".into(),
        _ => error.to_string(),
    };
    TlsError { text, is_alert: matches!(error, Error::AlertReceived(_)) }.into()
}

fn alerted(alert: Alert, own_file: Option<&str>) -> String {
    let why = match alert {
        Alert::CertificateExpired => "it has expired, or is not valid yet",
        Alert::UnknownCA => "the peer does not trust its authority",
        Alert::UnsupportedCertificate => "it is not made for this purpose",
        Alert::CertificateRevoked => "it is revoked",
        Alert::BadCertificate | Alert::CertificateUnknown | Alert::DecryptError => "it is not valid there",
        Alert::CertificateRequired => "the peer has not received it",
        // In TLS 1.2 this is also the answer to a missing certificate.
        Alert::HandshakeFailure if own_file.is_none() => {
            return "the peer wants a client certificate, or another cipher".into();
        }
        Alert::ProtocolVersion => return "the peer wants another version of TLS".into(),
        _ => return format!("the peer has ended the connection with the alert {alert:?}"),
    };
    match own_file {
        Some(file) => format!("the peer refuses the certificate in {file}: {why}"),
        None => "the peer wants a client certificate: use --cert and --key".into(),
    }
}
