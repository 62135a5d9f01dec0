//! Tells rustls whether the certificate of a peer is accepted. `chain.rs` has the rules.
//!
//! As in Redis, a certificate is accepted if a trusted authority has signed it. Its names do not matter,
//! because nodes know each other by addresses that change.

use std::cell::Cell;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::EndEntityCert;

use super::certificate::Certificate;
use super::chain::{Authorities, Role};
use super::suites::ALGORITHMS;

thread_local! {
    /// Why this thread has just refused a certificate. The error of rustls chooses the alert for the
    /// peer, and has no room for a text.
    static REFUSAL: Cell<Option<String>> = const { Cell::new(None) };
}

/// Returns the reason for the error `InvalidCertificate` that rustls has just returned.
pub(super) fn take_refusal() -> Option<String> {
    REFUSAL.take()
}

fn refuse(error: CertificateError, text: String) -> Error {
    REFUSAL.set(Some(text));
    error.into()
}

fn parse(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    let malformed =
        |e| refuse(CertificateError::BadEncoding, format!("the peer's certificate is malformed ({e})"));
    Certificate::parse(der).map_err(malformed)
}

fn check(
    trusted: &Authorities,
    leaf: &Certificate,
    shown: &[CertificateDer<'_>],
    role: Role,
    now: UnixTime,
) -> Result<(), Error> {
    let shown: Vec<_> = shown.iter().map(parse).collect::<Result<_, _>>()?;
    let verdict = trusted.check(leaf, &shown, role, now);
    verdict.map_err(|it| refuse(it.kind, format!("the peer's certificate {leaf} {}", it.why)))
}

/// The function of rustls for this would parse the certificate with webpki, which refuses version 1.
fn check_tls12_signature(
    message: &[u8],
    leaf: &Certificate,
    signature: &DigitallySignedStruct,
    role: Role,
) -> Result<HandshakeSignatureValid, Error> {
    if role == Role::Server && !leaf.may_sign_key_exchange() {
        let text = format!("the peer's certificate {leaf} does not have signatures in its key usage");
        return Err(refuse(CertificateError::InvalidPurpose, text));
    }
    let is_signed = ALGORITHMS.mapping.iter().any(|(scheme, algorithms)| {
        *scheme == signature.scheme && leaf.has_signed(algorithms, message, signature.signature())
    });
    is_signed.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature.into())
}

/// The methods of both verifiers that check whether the peer has the key of its certificate.
macro_rules! check_signatures {
    ($role:expr) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            check_tls12_signature(message, &parse(certificate)?, signature, $role)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = parse(certificate)?.key_info;
            verify_tls13_signature_with_raw_key(message, &key, signature, &ALGORITHMS)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            ALGORITHMS.supported_schemes()
        }
    };
}

/// What a client checks of the certificate of a server.
#[derive(Debug)]
pub(super) enum ServerCheck {
    Nothing,
    Authority(Arc<Authorities>),
    AuthorityAndName(Arc<Authorities>),
}

impl ServerCheck {
    pub(super) fn trusted(&self) -> Option<&Authorities> {
        match self {
            Self::Nothing => None,
            Self::Authority(trusted) | Self::AuthorityAndName(trusted) => Some(trusted),
        }
    }
}

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let leaf = parse(certificate)?;
        if let Some(trusted) = self.trusted() {
            check(trusted, &leaf, intermediates, Role::Server, now)?;
        }
        if matches!(self, Self::AuthorityAndName(_)) {
            let why = match EndEntityCert::try_from(certificate) {
                Ok(it) if it.verify_is_valid_for_subject_name(name).is_ok() => None,
                Ok(_) => Some(format!("is not for {}: use --sni or --cacert", name.to_str())),
                Err(e) => Some(format!("has no name that can be checked ({e}): use --cacert")),
            };
            if let Some(why) = why {
                return Err(refuse(
                    CertificateError::NotValidForName,
                    format!("the peer's certificate {leaf} {why}"),
                ));
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    check_signatures!(Role::Server);
}

/// What a server checks of the certificate of a client.
#[derive(Debug)]
pub(super) struct ClientCheck {
    pub(super) trusted: Arc<Authorities>,
    /// Whether a client without a certificate is refused.
    pub(super) is_required: bool,
}

impl ClientCertVerifier for ClientCheck {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        check(&self.trusted, &parse(certificate)?, intermediates, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    check_signatures!(Role::Client);
}
