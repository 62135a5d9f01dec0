//! Decides whether the certificate of a peer is accepted. webpki checks the chain.
//!
//! As in Redis, a certificate is accepted if a trusted authority has signed it. Its names do not matter,
//! because nodes know each other by addresses that change.

use std::cell::Cell;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, ServerName, SignatureVerificationAlgorithm,
    TrustAnchor, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage};

use super::files::{self, Named};
use super::x509::Leaf;
use crate::observe::timestamp;

static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| super::suites::provider().signature_verification_algorithms);

/// The files in which systems keep their authorities.
const SYSTEM_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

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

/// The authorities that are trusted.
#[derive(Debug)]
pub(super) struct Authorities {
    anchors: Vec<TrustAnchor<'static>>,
    /// The certificate of each anchor. webpki does not check their dates.
    certificates: Vec<CertificateDer<'static>>,
    /// Where they come from, for errors.
    source: String,
}

impl Authorities {
    /// Reads a file of authorities, a directory of them, or both.
    pub(super) fn read(file: Option<Named<'_>>, dir: Option<Named<'_>>) -> Result<Arc<Self>, String> {
        let mut all = file.map_or(Ok(Vec::new()), files::certificates)?;
        all.extend(dir.map_or(Ok(Vec::new()), files::certificates_in)?);
        let source: Vec<String> = [file, dir].into_iter().flatten().map(files::label).collect();
        let anchored = |der| Some((webpki::anchor_from_trusted_cert(&der).ok()?.to_owned(), der));
        let (anchors, certificates): (Vec<_>, Vec<_>) = all.into_iter().filter_map(anchored).unzip();
        let source = source.join(" or ");
        if anchors.is_empty() {
            return Err(format!("{source}: there is no valid certificate"));
        }
        Ok(Arc::new(Self { anchors, certificates, source }))
    }

    /// Reads the authorities of the system, or those that `SSL_CERT_FILE` names.
    pub(super) fn of_system() -> Result<Arc<Self>, String> {
        if let Some(file) = std::env::var_os("SSL_CERT_FILE") {
            return Self::read(Some(("SSL_CERT_FILE", Path::new(&file))), None);
        }
        let file = SYSTEM_FILES.iter().map(Path::new).find(|file| file.exists());
        let file = file.ok_or("this system has no file of authorities: use --cacert")?;
        Self::read(Some(("the system's file (there is no --cacert)", file)), None)
    }

    fn check(
        &self,
        leaf: &Leaf<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), Error> {
        let algorithms: Vec<_> =
            ALGORITHMS.all.iter().map(|inner| AsSigned { inner: *inner, leaf }).collect();
        let algorithms: Vec<&dyn SignatureVerificationAlgorithm> =
            algorithms.iter().map(|it| it as _).collect();
        let refused = |e| self.refusal(leaf, &e);
        let certificate = EndEntityCert::try_from(&leaf.normal).map_err(refused)?;
        let path = certificate
            .verify_for_usage(&algorithms, &self.anchors, intermediates, now, usage, None, None)
            .map_err(refused)?;
        // An authority that was renewed with its key may be listed twice.
        let listed = self.anchors.iter().zip(&self.certificates).filter(|(it, _)| *it == path.anchor());
        let outdated: Option<Vec<String>> =
            listed.map(|(_, der)| outdated(&Leaf::parse(der)?, now)).collect();
        match outdated.and_then(|mut all| all.pop()) {
            Some(why) => Err(refuse(CertificateError::Expired, format!("{}: {why}", self.source))),
            None => Ok(()),
        }
    }

    fn refusal(&self, leaf: &Leaf<'_>, error: &webpki::Error) -> Error {
        use webpki::Error as E;
        let (kind, why) = match (error, wrong_date(error)) {
            (_, Some(why)) if outdated(leaf, UnixTime::now()).is_some() => (CertificateError::Expired, why),
            (_, Some(why)) => (CertificateError::Expired, format!("has an authority that {why}")),
            (E::UnknownIssuer | E::InvalidSignatureForPublicKey, _) => (
                CertificateError::UnknownIssuer,
                format!("is issued by {}, and no authority in {} has signed it", leaf.issuer(), self.source),
            ),
            (E::RequiredEkuNotFoundContext(_), _) => {
                (CertificateError::InvalidPurpose, "does not have this use in its extended key usage".into())
            }
            _ => (CertificateError::BadEncoding, format!("is not valid ({error:?})")),
        };
        refuse(kind, format!("the peer's certificate {} {why}", leaf.subject()))
    }
}

/// Returns a sentence if a certificate has expired or is not valid yet.
pub(super) fn outdated(leaf: &Leaf<'_>, now: UnixTime) -> Option<String> {
    // webpki checks the dates before it looks for an authority.
    let certificate = EndEntityCert::try_from(&leaf.normal).ok()?;
    let error =
        certificate.verify_for_usage(&[], &[], &[], now, KeyUsage::server_auth(), None, None).err()?;
    Some(format!("the certificate {} {}", leaf.subject(), wrong_date(&error)?))
}

fn wrong_date(error: &webpki::Error) -> Option<String> {
    let date = |time: &UnixTime| {
        let text = timestamp(i64::try_from(time.as_secs()).unwrap_or(0).saturating_mul(1000));
        format!("{} UTC", text.trim_end_matches(".000"))
    };
    match error {
        webpki::Error::CertExpired { not_after, .. } => Some(format!("expired on {}", date(not_after))),
        webpki::Error::CertNotValidYet { not_before, .. } => {
            Some(format!("is not valid before {}", date(not_before)))
        }
        _ => None,
    }
}

/// An algorithm that checks the signature of a [`Leaf`] against the bytes that its issuer has signed.
#[derive(Debug)]
struct AsSigned<'a> {
    inner: &'static dyn SignatureVerificationAlgorithm,
    leaf: &'a Leaf<'a>,
}

impl SignatureVerificationAlgorithm for AsSigned<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let message = if message == self.leaf.normal_body { self.leaf.signed_body } else { message };
        self.inner.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}

fn leaf<'a>(der: &'a CertificateDer<'_>) -> Result<Leaf<'a>, Error> {
    let malformed = || refuse(CertificateError::BadEncoding, "the peer's certificate is malformed".into());
    Leaf::parse(der).ok_or_else(malformed)
}

/// The methods of both verifiers that check whether the peer has the key of its certificate.
macro_rules! check_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, &leaf(certificate)?.normal, signature, &ALGORITHMS)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, &leaf(certificate)?.normal, signature, &ALGORITHMS)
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

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let leaf = leaf(certificate)?;
        if let Self::Authority(trusted) | Self::AuthorityAndName(trusted) = self {
            trusted.check(&leaf, intermediates, now, KeyUsage::server_auth())?;
        }
        let has_name =
            || EndEntityCert::try_from(&leaf.normal).and_then(|it| it.verify_is_valid_for_subject_name(name));
        if matches!(self, Self::AuthorityAndName(_)) && has_name().is_err() {
            let (subject, name) = (leaf.subject(), name.to_str());
            let text = format!("the peer's certificate {subject} is not for {name}: use --sni or --cacert");
            return Err(refuse(CertificateError::NotValidForName, text));
        }
        Ok(ServerCertVerified::assertion())
    }

    check_signatures!();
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
        self.trusted.check(&leaf(certificate)?, intermediates, now, KeyUsage::client_auth())?;
        Ok(ClientCertVerified::assertion())
    }

    check_signatures!();
}
