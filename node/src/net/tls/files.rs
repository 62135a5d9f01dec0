//! Reads certificates and keys from PEM files. Each error names the setting and the file.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use memchr::memmem;
use rustls::pki_types::UnixTime;
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};

use super::certificate::{Certificate, RevocationList};
use super::chain::{Authorities, Refusal, Role};
use super::pem;

/// The files in which systems keep their authorities.
const SYSTEM_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The greatest size of a file, in bytes.
const MAX_FILE: u64 = 4 << 20;

/// A directive or an option, and the path that it names.
pub(super) type Named<'a> = (&'a str, &'a Path);

/// Returns the setting and its path, for an error.
fn label((setting, path): Named<'_>) -> String {
    format!("{setting} {}", path.display())
}

/// A certificate with its chain and its private key.
#[derive(Debug)]
pub(super) struct Identity {
    leaf: Certificate,
    /// The other certificates of its file.
    chain: Vec<Certificate>,
    key: Arc<dyn SigningKey>,
    file: Arc<str>,
    /// The parts of the file that were skipped.
    pub(super) warnings: Vec<String>,
}

impl Identity {
    /// Reads a certificate that is valid now, and the key that belongs to it.
    pub(super) fn read(certificate: Named<'_>, key: Named<'_>) -> Result<Self, String> {
        Self::parse((&label(certificate), &read(certificate)?), (&label(key), &read(key)?))
    }

    fn parse((name, text): (&str, &[u8]), (key_name, key): (&str, &[u8])) -> Result<Self, String> {
        let (mut warnings, mut revoked) = (Vec::new(), Vec::new());
        let mut all = certificates(name, text, &mut warnings, &mut revoked)?.into_iter();
        if !revoked.is_empty() {
            return Err(format!("{name}: move the list of revoked certificates to the CA file"));
        }
        let leaf = all.next().ok_or_else(|| warnings[0].clone())?;
        let why = leaf.outdated(UnixTime::now()).or_else(|| leaf.unsupported_key());
        if let Some(why) = why {
            return Err(format!("{name}: the certificate {leaf} {why}"));
        }
        let key = pem::key_of(&leaf, key).map_err(|why| format!("{key_name}: {why}"))?;
        let key = key.ok_or_else(|| {
            let note = warnings.first().map_or(String::new(), |first| format!(" (note: {first})"));
            format!("{key_name}: this is not the key of the certificate {leaf} in {name}{note}")
        })?;
        Ok(Self { leaf, chain: all.collect(), key, file: name.into(), warnings })
    }

    /// Returns what rustls asks for the certificate. As in OpenSSL, a certificate that is alone in its
    /// file gets its chain from the authorities.
    pub(super) fn resolver(&self, trusted: Option<&Authorities>) -> Arc<SingleCertAndKey> {
        let mut sent = vec![self.leaf.der.clone()];
        match trusted.filter(|_| self.chain.is_empty()) {
            Some(trusted) => {
                sent.extend(trusted.intermediates_of(&self.leaf).iter().map(|it| it.der.clone()))
            }
            None => sent.extend(self.chain.iter().map(|it| it.der.clone())),
        }
        Arc::new(CertifiedKey::new(sent, Arc::clone(&self.key)).into())
    }

    /// Checks the certificate as a peer with these authorities would. The reason is a whole sentence.
    pub(super) fn check(&self, trusted: &Authorities, role: Role) -> Result<(), Refusal> {
        // A peer gets no trust settings.
        let sent = [&self.leaf].into_iter().chain(&self.chain).flat_map(|it| Certificate::parse(&it.der));
        let sent: Vec<_> = sent.collect();
        trusted.check(&sent[0], &sent[1..], role, UnixTime::now()).map_err(|it| Refusal {
            why: format!("{}: the certificate {} {}", self.file, self.leaf, it.why),
            ..it
        })
    }

    /// Returns the setting and the file of the certificate.
    pub(super) fn file(&self) -> Arc<str> {
        Arc::clone(&self.file)
    }
}

/// Reads a file of authorities, a directory of them, or both.
pub(super) fn authorities(
    file: Option<Named<'_>>,
    dir: Option<Named<'_>>,
) -> Result<Arc<Authorities>, String> {
    let (mut all, mut warnings, mut revoked) = (Vec::new(), Vec::new(), Vec::new());
    if let Some(file) = file {
        all = certificates(&label(file), &read(file)?, &mut warnings, &mut revoked)?;
    }
    if let Some(dir) = dir {
        add_directory(dir, &mut all, &mut warnings, &mut revoked)?;
    }
    let source: Vec<String> = [file, dir].into_iter().flatten().map(label).collect();
    Authorities::new(all, revoked, source.join(" or "), warnings).map(Arc::new)
}

/// Reads the authorities of the system, or those that `SSL_CERT_FILE` names.
pub(super) fn authorities_of_system() -> Result<Arc<Authorities>, String> {
    if let Some(file) = std::env::var_os("SSL_CERT_FILE") {
        return authorities(Some(("SSL_CERT_FILE", Path::new(&file))), None);
    }
    let file = SYSTEM_FILES.iter().map(Path::new).find(|file| file.exists());
    let file = file.ok_or("this system has no file of authorities: use --cacert")?;
    authorities(Some(("the system's file (there is no --cacert)", file)), None)
}

/// For the fuzzer: reads the contents of three files, and returns the warnings about them.
///
/// # Errors
/// If a file cannot be used, or if the authorities refuse a client with this certificate.
pub fn judge_files(authorities: &[u8], certificate: &[u8], key: &[u8]) -> Result<Vec<String>, String> {
    let (mut warnings, mut revoked) = (Vec::new(), Vec::new());
    let listed = certificates("authorities", authorities, &mut warnings, &mut revoked)?;
    let trusted = Authorities::new(listed, revoked, "authorities".into(), warnings)?;
    let identity = Identity::parse(("certificate", certificate), ("key", key))?;
    identity.check(&trusted, Role::Client).map_err(|it| it.why)?;
    Ok([trusted.warnings, identity.warnings].concat())
}

/// Like OpenSSL, this trusts only a file that is named after the hash of its subject: `5ed36f99.0`,
/// then `5ed36f99.1`, up to the first gap. It does not look for a subject that `all` has already.
/// A list of revoked certificates counts under any name.
fn add_directory(
    dir: Named<'_>,
    all: &mut Vec<Certificate>,
    warnings: &mut Vec<String>,
    revoked: &mut Vec<RevocationList>,
) -> Result<(), String> {
    let paths = fs::read_dir(dir.1).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
    let paths: BTreeSet<PathBuf> = paths.map_err(|e| format!("{}: {e}", label(dir)))?;
    let (of_file, mut strays) = (all.len(), Vec::new());
    for stem in paths.iter().filter_map(|path| hashed_stem(path)) {
        for path in (0..paths.len()).map(|n| dir.1.join(format!("{stem}.{n}"))).take_while(|it| it.exists()) {
            let name = label((dir.0, &path));
            let found = certificates(&name, &read((dir.0, &path))?, warnings, &mut Vec::new())?;
            if found.is_empty() {
                break;
            }
            let (mut named, others): (Vec<_>, Vec<_>) =
                found.into_iter().partition(|it| it.subject.file_stem() == stem);
            strays.extend(others.into_iter().filter(|_| !named.is_empty()).map(|it| (name.clone(), it)));
            named.retain(|it| all[..of_file].iter().all(|listed| listed.subject != it.subject));
            all.extend(named);
        }
    }
    let is_left_out = |it: &Certificate| all.iter().all(|listed| listed.der != it.der);
    // OpenSSL trusts such a certificate only after another peer has made it read the file.
    if let Some((name, it)) = strays.iter().find(|(_, it)| is_left_out(it)) {
        return Err(format!("{name}: give the certificate {it} a file of its own, and run `openssl rehash`"));
    }
    for path in &paths {
        let why = match any_file((dir.0, path), revoked)?.into_iter().find(is_left_out) {
            Some(it) if all[..of_file].iter().any(|listed| listed.subject == it.subject) => {
                "the file is skipped, because the CA file has an authority of its name: add it there"
            }
            Some(_) => "the file is skipped, because `openssl rehash` has not linked it",
            None if !path.exists() => "the link leads to no file",
            None => continue,
        };
        warnings.push(format!("{}: {why}", label((dir.0, path))));
    }
    Ok(())
}

/// Returns the certificates of any file of a directory, and adds its lists to `revoked`. The file may be
/// damaged, unless it is meant to revoke certificates.
fn any_file(file: Named<'_>, revoked: &mut Vec<RevocationList>) -> Result<Vec<Certificate>, String> {
    let ending = file.1.extension().and_then(|it| it.to_str()).unwrap_or_default();
    let is_list = ending == "crl" || ending.strip_prefix('r').is_some_and(|it| it.parse::<u32>().is_ok());
    let text = read(file).or_else(|why| if is_list { Err(why) } else { Ok(Vec::new()) })?;
    let named = |why| format!("{}: {why}", label(file));
    let has_section = memmem::find(&text, b"X509 CRL").is_some();
    if is_list && !has_section {
        revoked.push(RevocationList::parse(&text).map_err(named)?);
    }
    match pem::certificates(&text, revoked) {
        Err(why) if has_section => Err(named(why)),
        found => Ok(found.unwrap_or_default().0),
    }
}

fn hashed_stem(path: &Path) -> Option<&str> {
    let stem = path.file_name()?.to_str()?.strip_suffix(".0")?;
    (stem.len() == 8 && u32::from_str_radix(stem, 16).is_ok()).then_some(stem)
}

/// Returns the certificates of a file, and adds a warning for each other section. There is at least
/// one certificate, one warning or one list in `revoked`.
fn certificates(
    name: &str,
    text: &[u8],
    warnings: &mut Vec<String>,
    revoked: &mut Vec<RevocationList>,
) -> Result<Vec<Certificate>, String> {
    let (all, skipped) = pem::certificates(text, revoked).map_err(|why| format!("{name}: {why}"))?;
    if all.is_empty() && skipped.is_empty() && revoked.is_empty() {
        return Err(format!("{name}: the file has no certificate in the format PEM"));
    }
    warnings.extend(skipped.iter().map(|why| format!("{name}: {why}")));
    Ok(all)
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
