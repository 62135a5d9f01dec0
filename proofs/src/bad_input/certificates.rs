//! Any bytes as the files of TLS, and as the chain of a peer.

use slotproof_node::net::tls::judge_files;

/// Stands between the parts of an input.
const SEPARATOR: &[u8] = b"\n====\n";

/// The parts of the input are a private key, a CA file, a certificate, and its chain. A part that
/// begins like DER is put into a section of PEM. The function checks that:
///
/// - Each error and each warning is one short line without control characters.
/// - An admitted certificate is refused after a change to its serial number or to its signature.
///
/// # Panics
/// If one of these does not hold.
pub fn certificates(data: &[u8]) {
    let (mut parts, mut rest) = (Vec::new(), data);
    while let Some(at) = rest.windows(SEPARATOR.len()).position(|it| it == SEPARATOR) {
        parts.push(&rest[..at]);
        rest = &rest[at + SEPARATOR.len()..];
    }
    parts.push(rest);
    let [key, listed, leaf, chain @ ..] = &parts[..] else { return };
    let admits = |leaf: &[u8]| {
        let own: Vec<u8> = [leaf].iter().chain(chain).flat_map(|it| pem("CERTIFICATE", it)).collect();
        let verdict = judge_files(&pem("TRUSTED CERTIFICATE", listed), &own, &pem("PRIVATE KEY", key));
        for line in verdict.iter().flatten().chain(verdict.as_ref().err()) {
            assert!(line.len() < 10_000 && !line.contains(char::is_control), "{line}");
        }
        // After a warning, a later part may stand for the certificate.
        verdict.is_ok_and(|warnings| warnings.is_empty())
    };
    if admits(leaf) && leaf.starts_with(&[0x30]) {
        for at in [16, leaf.len() - 1] {
            let mut changed = leaf.to_vec();
            changed[at] ^= 1;
            assert!(!admits(&changed), "byte {at} does not matter");
        }
    }
}

fn pem(label: &str, part: &[u8]) -> Vec<u8> {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    if !part.starts_with(&[0x30]) {
        return part.to_vec();
    }
    let mut text = format!("-----BEGIN {label}-----\n").into_bytes();
    for group in part.chunks(3) {
        let bits = (0..3).fold(0, |bits, i| (bits << 8) | usize::from(*group.get(i).unwrap_or(&0)));
        text.extend(
            (0..4).map(|i| if i <= group.len() { DIGITS[(bits >> (18 - 6 * i)) & 63] } else { b'=' }),
        );
    }
    text.extend(format!("\n-----END {label}-----\n").bytes());
    text
}
