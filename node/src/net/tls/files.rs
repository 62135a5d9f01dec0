//! Reads certificates and keys from PEM files. Each error names the setting and the file.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::verify::outdated;
use super::x509::Leaf;

/// The greatest size of a file, in bytes.
const MAX_FILE: u64 = 4 << 20;

/// A directive or an option, and the path that it names.
pub(super) type Named<'a> = (&'a str, &'a Path);

/// Returns the setting and its path, for an error.
pub(super) fn label((setting, path): Named<'_>) -> String {
    format!("{setting} {}", path.display())
}

/// A certificate with its chain and its private key.
#[derive(Clone, Debug)]
pub(super) struct Identity {
    key: Arc<CertifiedKey>,
    file: Arc<str>,
}

impl Identity {
    /// Reads a certificate that is valid now, and the key that belongs to it.
    pub(super) fn read(certificate: Named<'_>, key: Named<'_>) -> Result<Self, String> {
        let (chain, name) = (certificates(certificate)?, label(certificate));
        let leaf = chain.first().and_then(|der| Leaf::parse(der));
        let leaf = leaf.ok_or_else(|| format!("{name}: the certificate is malformed"))?;
        if let Some(why) = outdated(&leaf, UnixTime::now()) {
            return Err(format!("{name}: {why}"));
        }
        let signer = any_supported_type(&private_key(key)?).map_err(|_| {
            format!(
                "{}: the key must be RSA of 2048 to 4096 bits, ECDSA P-256 or P-384, or Ed25519",
                label(key)
            )
        })?;
        match CertifiedKey::new(vec![leaf.normal.clone()], Arc::clone(&signer)).keys_match() {
            Ok(()) => {}
            Err(rustls::Error::InconsistentKeys(_)) => {
                let subject = leaf.subject();
                return Err(format!(
                    "{}: this is not the key of the certificate {subject} in {name}",
                    label(key)
                ));
            }
            Err(e) => return Err(format!("{name}: {e}")),
        }
        Ok(Self { key: Arc::new(CertifiedKey::new(chain, signer)), file: name.into() })
    }

    /// Returns what rustls asks for the certificate.
    pub(super) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.key).into())
    }

    /// Returns the setting and the file of the certificate.
    pub(super) fn file(&self) -> Arc<str> {
        Arc::clone(&self.file)
    }
}

/// Returns the certificates of a file. There is at least one.
pub(super) fn certificates(file: Named<'_>) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(file)?).collect();
    let all = all.ok().filter(|all| !all.is_empty());
    all.ok_or_else(|| format!("{}: the file has no certificate in the format PEM", label(file)))
}

/// Returns the certificates of a directory. Like OpenSSL, it reads only names such as `5ed36f99.0`.
pub(super) fn certificates_in(dir: Named<'_>) -> Result<Vec<CertificateDer<'static>>, String> {
    let failed = |e| format!("{}: {e}", label(dir));
    let is_hashed = |name: &str| {
        name.split_once('.').is_some_and(|(hash, number)| {
            hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
        })
    };
    let mut all = Vec::new();
    for entry in fs::read_dir(dir.1).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        if entry.file_name().to_str().is_some_and(is_hashed) && entry.path().exists() {
            all.extend(certificates((dir.0, &entry.path()))?);
        }
    }
    Ok(all)
}

/// The error does not quote the file, which is a secret.
fn private_key(file: Named<'_>) -> Result<PrivateKeyDer<'static>, String> {
    let text = read(file)?;
    let is_encrypted = [&b"BEGIN ENCRYPTED"[..], b"Proc-Type: 4,ENCRYPTED"]
        .iter()
        .any(|mark| memchr::memmem::find(&text, mark).is_some());
    if is_encrypted {
        let why = "a key with a password is not supported: `openssl pkey` writes it without one";
        return Err(format!("{}: {why}", label(file)));
    }
    PrivateKeyDer::from_pem_slice(&text)
        .map_err(|_| format!("{}: the file has no private key in the format PEM", label(file)))
}

fn read(file: Named<'_>) -> Result<Vec<u8>, String> {
    let failed = |e| format!("{}: {e}", label(file));
    // Opening a pipe could block the server for ever.
    let about = fs::metadata(file.1).map_err(failed)?;
    if !about.is_file() || about.len() > MAX_FILE {
        return Err(format!("{}: this is not a regular file of at most 4 MiB", label(file)));
    }
    let mut bytes = Vec::new();
    File::open(file.1).and_then(|it| it.take(MAX_FILE).read_to_end(&mut bytes)).map_err(failed)?;
    Ok(bytes)
}
