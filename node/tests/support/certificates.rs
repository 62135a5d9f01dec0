//! Makes an authority and certificates for tests. The tests of the tool use this file too.

use std::fs;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa,
    KeyIdMethod, KeyPair, RevocationReason, RevokedCertParams, date_time_ymd,
};
use slotproof_node::net::tls::ClientOptions;
use tempfile::TempDir;

/// A directory with the authority `ca.crt`, and `NAME.crt` and `NAME.key` for `node` and `client`. The
/// certificates name no host.
pub(crate) struct Certificates {
    dir: TempDir,
    authority: CertifiedIssuer<'static, KeyPair>,
}

impl Certificates {
    pub(crate) fn new() -> Self {
        Self::of_authority("Test authority", |_| ())
    }

    /// Like [`Self::new`]. `change` may change the certificate of the authority.
    pub(crate) fn of_authority(name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        Self::of(CertifiedIssuer::self_signed(authority(name, change), new_key()).expect("an authority"))
    }

    /// Like [`Self::of_authority`], for an authority that this one has signed.
    #[allow(dead_code, reason = "the tests of the tool have no use for it")]
    pub(crate) fn intermediate(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let signed = CertifiedIssuer::signed_by(authority(name, change), new_key(), &self.authority);
        Self::of(signed.expect("an authority"))
    }

    fn of(authority: CertifiedIssuer<'static, KeyPair>) -> Self {
        let it = Self { dir: TempDir::new().expect("a directory"), authority };
        fs::write(it.path("ca.crt"), it.authority.pem()).expect("a file");
        fs::write(it.path("ca.key"), it.authority.key().serialize_pem()).expect("a file");
        it.issue("node", |_| ());
        it.issue("client", |_| ());
        it
    }

    /// Writes `NAME.crt` and `NAME.key`. `change` may change the certificate.
    pub(crate) fn issue(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) {
        let (mut params, key) = (named(name), new_key());
        change(&mut params);
        let certificate = params.signed_by(&key, &self.authority).expect("a certificate");
        fs::write(self.path(&format!("{name}.crt")), certificate.pem()).expect("a file");
        fs::write(self.path(&format!("{name}.key")), key.serialize_pem()).expect("a file");
    }

    /// Returns a list in the format PEM that revokes the certificate with this serial number.
    #[allow(dead_code, reason = "the tests of the tool have no use for it")]
    pub(crate) fn revoke(&self, serial: u64) -> String {
        let revoked = RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: Some(RevocationReason::KeyCompromise),
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2020, 2, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.authority).and_then(|it| it.pem()).expect("a list")
    }

    pub(crate) fn path(&self, file: &str) -> String {
        self.dir.path().join(file).display().to_string()
    }

    /// Returns the options that give a server its files.
    pub(crate) fn for_server(&self) -> Vec<String> {
        self.options(["--tls-ca-cert-file", "--tls-cert-file", "--tls-key-file"], "node")
    }

    /// Returns the options of a cluster node that has TLS alone, at this port. They override an earlier
    /// `--port`.
    pub(crate) fn for_tls_only(&self, port: u16) -> Vec<String> {
        let words = format!("--port 0 --tls-port {port} --tls-cluster yes --tls-replication yes");
        words.split(' ').map(String::from).chain(self.for_server()).collect()
    }

    /// Returns the options of the tool and of `redis-cli`.
    pub(crate) fn for_tool(&self) -> Vec<String> {
        [vec!["--tls".to_owned()], self.options(["--cacert", "--cert", "--key"], "client")].concat()
    }

    /// Returns the options of a client that shows the certificate with this name.
    pub(crate) fn for_client(&self, name: &str) -> ClientOptions {
        let mut options = ClientOptions::default();
        options.cacert = Some(self.path("ca.crt").into());
        options.cert = Some(self.path(&format!("{name}.crt")).into());
        options.key = Some(self.path(&format!("{name}.key")).into());
        options
    }

    fn options(&self, options: [&str; 3], name: &str) -> Vec<String> {
        let files = ["ca.crt".to_owned(), format!("{name}.crt"), format!("{name}.key")];
        options
            .iter()
            .zip(files)
            .flat_map(|(option, file)| [(*option).to_owned(), self.path(&file)])
            .collect()
    }
}

/// Lets a certificate expire on 1 January 2020.
pub(crate) fn expired(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2020, 1, 1);
}

fn authority(name: &str, change: impl FnOnce(&mut CertificateParams)) -> CertificateParams {
    let mut params = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    change(&mut params);
    params
}

fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("a key")
}
