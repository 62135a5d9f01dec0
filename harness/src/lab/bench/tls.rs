//! Measures SET and GET over TLS.

use std::io;
use std::path::{Path, absolute};

use super::{Contestant, Plan, Report, in_rounds, requests};
use crate::admin::client::{Tls, TlsOptions};
use crate::lab::cluster::Cluster;
use crate::lab::ports::ReservedPort;

/// Like [`super::compare`], for SET and GET alone, and the clients connect with TLS. All servers show this
/// certificate, which the clients do not check.
///
/// # Errors
/// When a server does not start, or gives an unexpected answer.
pub fn compare_with_tls(
    contestants: Vec<Contestant>,
    plan: &Plan,
    certificate: &Path,
    key: &Path,
    told: impl FnMut(&str),
) -> io::Result<Report> {
    let mut options = TlsOptions::default();
    options.insecure = true;
    let tls = Tls::new(options)?;
    // Each server has a working directory of its own.
    let (certificate, key) = (absolute(certificate)?, absolute(key)?);
    let files = ["--tls-cert-file", &certificate.to_string_lossy(), "--tls-key-file", &key.to_string_lossy()];
    in_rounds(contestants, plan, told, |program, plan| {
        let (port, mut figures) = (ReservedPort::any()?, Vec::new());
        let ours = ["--tls-port", &port.number.to_string(), "--tls-auth-clients", "no"];
        let alone = Cluster::start(1, program, &[ours, files].concat(), false)?;
        alone.form(1)?;
        let address = format!("127.0.0.1:{}", port.number);
        requests::measure(&alone.nodes[0], (&address, Some(&tls)), plan, &mut figures)?;
        Ok(figures)
    })
}
