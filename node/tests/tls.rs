//! Tests of TLS between a server and its clients. `tls/cluster.rs` has those between nodes.

mod cluster;
mod matrix;

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, SanType};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use slotproof_node::net::BlockingConnection;
use slotproof_node::net::tls::{ClientOptions, Connector};

use crate::support::certificates::{Certificates, expired};
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, free_port, info, wait_for};

const LIMIT: Duration = Duration::from_secs(60);

/// A client with TLS. It sends inline requests.
struct TlsClient(BufReader<BlockingConnection>);

impl TlsClient {
    fn connect(port: u16, options: &ClientOptions) -> io::Result<Self> {
        let (socket, connector) = (TcpStream::connect(("127.0.0.1", port))?, Connector::new(options));
        let connector = connector.map_err(io::Error::other)?;
        let connection = BlockingConnection::with_tls(socket, &connector, "127.0.0.1", LIMIT)?;
        Ok(Self(BufReader::new(connection)))
    }

    fn of(certificates: &Certificates, port: u16) -> Self {
        Self::connect(port, &certificates.for_client("client")).expect("a connection")
    }

    fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("sent");
    }

    /// Returns the line of a reply, or the content of a bulk string.
    fn reply(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let Some(len) = line.strip_prefix('$').and_then(|len| len.trim_end().parse::<usize>().ok()) else {
            return Ok(line.trim_end().to_owned());
        };
        let mut bytes = vec![0; len + 2];
        self.0.read_exact(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes[..len]).into_owned())
    }

    fn run(&mut self, request: &str) -> String {
        self.send(format!("{request}\r\n").as_bytes());
        self.reply().expect("a reply")
    }
}

/// Returns the reply to PING on a new connection, or the error.
fn ping(port: u16, options: &ClientOptions) -> String {
    let reply = TlsClient::connect(port, options).and_then(|mut client| {
        client.0.get_mut().write_all(b"PING\r\n")?;
        client.reply()
    });
    reply.unwrap_or_else(|e| e.to_string())
}

/// Starts a server with a plain port and one for TLS, and returns the second one too.
fn start(certificates: &Certificates, options: &str) -> (TestServer, u16) {
    let port = free_port();
    let all = format!("--tls-port {port} {} {options}", certificates.for_server().join(" "));
    (TestServer::start(&all.split_whitespace().collect::<Vec<_>>()), port)
}

fn without_certificate(certificates: &Certificates) -> ClientOptions {
    let mut options = certificates.for_client("client");
    (options.cert, options.key) = (None, None);
    options
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in {text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bytes_before_an_invalid_record_are_read() -> io::Result<()> {
    let certificates = Certificates::new();
    let (_server, port) = start(&certificates, "");
    let mut client = TlsClient::of(&certificates, port);
    assert_eq!(client.run("PING"), "+PONG");
    let mut socket = socket2::Socket::from(client.0.get_ref().socket().try_clone()?);
    #[cfg(target_os = "linux")]
    socket.set_tcp_cork(true)?;
    client.send(b"RPUSH list v\r\n");
    socket.write_all(&[&[23, 3, 3, 0, 32][..], &[0; 32]].concat())?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_cork(false)?;
    assert_eq!(TlsClient::of(&certificates, port).run("BRPOPLPUSH list other 0"), "v");
    Ok(())
}

#[test]
fn large_values_pass_a_socket_that_is_full() {
    let certificates = Certificates::new();
    let value: String = (0..200_000).map(|n| format!("{n},")).collect();
    for options in ["--io-threads 1", "--io-threads 3", "--appendonly yes --appendfsync always"] {
        let (server, port) = start(&certificates, options);
        let mut client = TlsClient::of(&certificates, port);
        // Nothing is read before all is sent, so the replies fill the buffers of the system.
        let set = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len());
        client.send((set + &"GET k\r\nINCR n\r\n".repeat(12) + "QUIT\r\n").as_bytes());
        assert_eq!(client.reply().unwrap(), "+OK");
        for n in 1..=12 {
            assert!(client.reply().unwrap() == value, "{options}: value {n} differs");
            assert_eq!(client.reply().unwrap(), format!(":{n}"));
        }
        assert_eq!([client.reply().unwrap(), client.reply().unwrap()], ["+OK", ""]);
        assert_eq!(server.client().run("GET n"), "\"12\"", "the plain port serves the same data");
    }
}

/// Otherwise the server would close a connection whose first request comes after its limit for handshakes.
#[test]
fn a_client_finishes_its_handshake_before_its_first_request() {
    let certificates = Certificates::new();
    let (mut server, port) = start(&certificates, "");
    let _idle = TlsClient::connect(port, &without_certificate(&certificates)).expect("a connection");
    server.wait_for("the peer has shown no certificate");
}

#[test]
fn both_sides_name_a_certificate_that_is_refused() {
    let (certificates, foreign) = (Certificates::new(), Certificates::of_authority("Another one", |_| ()));
    let (mut server, port) = start(&certificates, "");

    assert_has(&ping(port, &without_certificate(&certificates)), "wants a client certificate");
    server.wait_for("the peer has shown no certificate");

    let mut stranger = foreign.for_client("client");
    assert_has(&ping(port, &stranger), "certificate \"CN=node\" is issued by \"CN=Test authority\", and no");
    assert_has(&server.wait_for("does not trust its authority"), "node.crt");
    stranger.insecure = true;
    assert_has(&ping(port, &stranger), "client.crt: the peer does not trust its authority");
    server.wait_for("certificate \"CN=client\" is issued by \"CN=Another one\"");

    // The name of an authority is not enough.
    let forged = Certificates::new();
    let mut options = forged.for_client("client");
    options.insecure = true;
    assert_has(&ping(port, &options), "does not trust its authority");

    certificates.issue("web", |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    assert_has(&ping(port, &certificates.for_client("web")), "web.crt: it is not made for this purpose");

    let mut plain = TestClient::connect(port);
    plain.send(&[b"PING"]);
    server.wait_for("the peer does not speak TLS");

    let old = Certificates::of_authority("Old", expired);
    let (_server, port) = start(&old, "");
    assert_has(&ping(port, &old.for_client("client")), "\"CN=Old\" expired on 01 Jan 2020 00:00:00 UTC");
}

#[test]
fn a_listed_certificate_keeps_its_limits_for_clients_and_on_the_bus() {
    let pinned = Certificates::of_authority("Pinned", |it| it.is_ca = IsCa::ExplicitNoCa);
    let root = Certificates::new();
    let for_servers =
        |it: &mut CertificateParams| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let web = root.intermediate("Web", for_servers);
    let last = root.intermediate("Last", |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    let below = last.intermediate("Below", |_| ());
    let all = [&root, &pinned, &web, &last, &below].map(|it| std::fs::read(it.path("ca.crt")).unwrap());
    std::fs::write(root.path("ca.crt"), all.concat()).unwrap();
    let bus = free_port();
    let options = format!("--cluster-enabled yes --tls-cluster yes --cluster-port {bus} --loglevel verbose");
    let (mut server, port) = start(&root, &options);
    let client = |of: &Certificates, name| {
        let mut options = of.for_client(name);
        options.insecure = true;
        options
    };
    assert_eq!([ping(port, &client(&pinned, "ca")), ping(port, &client(&last, "client"))], ["+PONG"; 2]);
    for (issuer, why) in [
        (&pinned, "\"CN=Pinned\" may not issue certificates"),
        (&web, "\"CN=Web\" does not have this use"),
        (&below, "\"CN=Last\" allows 0 authorities below it"),
    ] {
        for port in [port, bus] {
            assert_has(&ping(port, &client(issuer, "client")), "refuses the certificate");
            server.wait_for(why);
        }
    }
}

#[test]
fn the_ca_file_completes_a_chain_and_its_skipped_parts_are_logged() {
    let root = Certificates::new();
    let issuer = root.intermediate("Issuer", |_| ());
    let (mut server, port) = start(&issuer, "--tls-auth-clients no");
    let mut options = issuer.for_client("client");
    assert_has(&ping(port, &options), "is missing: add that issuer, or make this certificate a root");
    options.cacert = Some(root.path("ca.crt").into());
    assert_eq!(ping(port, &options), "+PONG");
    let rootless = "\"CN=Issuer\" admits no peer, because its issuer \"CN=Test authority\" is missing";
    assert_has(&server.client().run("CONFIG SET tls-auth-clients yes"), rootless);

    let text = |of: &Certificates| std::fs::read_to_string(of.path("ca.crt")).unwrap();
    let (other, file) = (text(&Certificates::of_authority("Other", |_| ())), issuer.path("all.crt"));
    let mut admin = server.client();
    let mut list = |first: String| {
        std::fs::write(&file, first + &text(&issuer)).unwrap();
        admin.run(&format!("CONFIG SET tls-ca-cert-file {file}"))
    };
    for (first, warning) in [
        (other.clone(), rootless),
        (format!(" {other}"), "or other characters in that line, so the section at line"),
        (other[1..].to_owned(), "a section has no BEGIN line"),
    ] {
        assert_eq!(list(first), "+OK");
        server.wait_for(warning);
    }
    for (first, error) in [
        (other[..100].to_owned(), "a section has no END line: replace or remove the section at line 1"),
        (other.trim_end().to_owned(), "END is not alone in its line"),
        (other.replacen("MII", "MIJ", 1), "the certificate is malformed"),
        (other.replace("CERTIFICATE", "X509 CRL"), "the list of revoked certificates is malformed"),
        (root.revoke(7)[1..].to_owned(), "the list of revoked certificates that ends at line"),
    ] {
        assert_has(&list(first), error);
    }
}

#[test]
fn a_list_in_the_ca_file_or_directory_shuts_a_certificate_out() {
    let root = Certificates::new();
    let issuer = root.intermediate("Issuer", |it| it.serial_number = Some(8.into()));
    root.issue("stolen", |it| it.serial_number = Some(7.into()));
    issuer.issue("same", |it| it.serial_number = Some(7.into()));
    let text = |of: &Certificates| std::fs::read_to_string(of.path("ca.crt")).unwrap();
    let both = text(&root) + &text(&issuer);
    std::fs::write(issuer.path("ca.crt"), &both).unwrap();
    std::fs::write(root.path("ca.crt"), &both).unwrap();
    let (mut server, port) = start(&root, "");
    assert_eq!(ping(port, &root.for_client("stolen")), "+PONG");

    let (file, dir, mut admin) = (root.path("all.crt"), tempfile::tempdir().unwrap(), server.client());
    std::fs::write(&file, both + &root.revoke(7)).unwrap();
    assert_eq!(admin.run(&format!("CONFIG SET tls-ca-cert-file {file}")), "+OK");
    assert_has(&ping(port, &root.for_client("stolen")), "it is revoked");
    server.wait_for("\"CN=stolen\" is revoked by a list in tls-ca-cert-file");
    assert_eq!(ping(port, &issuer.for_client("same")), "+PONG", "each authority has its own numbers");

    let reload = format!("CONFIG SET tls-ca-cert-dir {}", dir.path().display());
    std::fs::write(dir.path().join("list.pem"), root.revoke(8)).unwrap();
    assert_eq!(admin.run(&reload), "+OK");
    assert_has(&ping(port, &issuer.for_client("same")), "it is revoked");
    assert_eq!(ping(port, &root.for_client("client")), "+PONG");
    std::fs::write(dir.path().join("damaged.crl"), "0").unwrap();
    assert_has(&admin.run(&reload), "damaged.crl: the list of revoked certificates is malformed");
}

#[test]
fn only_the_first_authority_of_a_name_admits_a_certificate_without_a_key_identifier() {
    let (first, second) = (Certificates::new(), Certificates::new());
    second.issue("named", |it| it.use_authority_key_identifier_extension = true);
    let both = [&first, &second].map(|it| std::fs::read(it.path("ca.crt")).unwrap()).concat();
    for it in [&first, &second] {
        std::fs::write(it.path("ca.crt"), &both).unwrap();
    }
    let (mut server, port) = start(&first, "");
    assert_eq!(ping(port, &second.for_client("named")), "+PONG");
    assert_has(&ping(port, &second.for_client("client")), "refuses the certificate");
    server.wait_for("issue it again with an authorityKeyIdentifier");
}

/// Our own client does not start with such a certificate, so this test uses rustls alone.
#[test]
fn a_certificate_of_a_client_that_has_expired_is_refused() {
    let certificates = Certificates::new();
    certificates.issue("old", expired);
    certificates
        .issue("node", |it| it.subject_alt_names = vec![SanType::IpAddress(Ipv4Addr::LOCALHOST.into())]);
    let (mut server, port) = start(&certificates, "");
    let read = |file| CertificateDer::from_pem_file(certificates.path(file)).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(read("ca.crt")).expect("an authority");
    let key = PrivateKeyDer::from_pem_file(certificates.path("old.key")).expect("a key");
    #[allow(deprecated, reason = "ring is the only provider in this build")]
    let config = ClientConfig::builder()
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![read("old.crt")], key);
    let session = ClientConnection::new(config.expect("a client").into(), Ipv4Addr::LOCALHOST.into());
    let mut stream = StreamOwned::new(session.expect("a session"), TestClient::connect(port).stream);
    assert_has(&stream.read(&mut [0]).unwrap_err().to_string(), "CertificateExpired");
    server.wait_for("the peer's certificate \"CN=old\" expired on 01 Jan 2020");
}

#[test]
fn a_certificate_of_a_client_may_be_optional_and_may_be_that_of_the_authority() {
    let (certificates, foreign) = (Certificates::new(), Certificates::new());
    let (server, port) = start(&certificates, "--tls-auth-clients optional");
    let mut stranger = foreign.for_client("client");
    stranger.insecure = true;
    assert_eq!(ping(port, &without_certificate(&certificates)), "+PONG");
    assert_eq!(ping(port, &certificates.for_client("ca")), "+PONG");
    assert_has(&ping(port, &stranger), "refuses the certificate");
    assert_eq!(server.client().run("CONFIG SET tls-auth-clients no"), "+OK");
    assert_eq!(ping(port, &stranger), "+PONG");
}

#[test]
fn a_file_that_cannot_be_used_ends_the_start_and_is_named() {
    let (certificates, folder) = (Certificates::new(), Folder::empty());
    certificates.issue("old", expired);
    folder.write(
        "locked.key",
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
    );
    folder.write("cut.crt", "-----BEGIN CERTIFICATE-----\nMIIBAA==\n-----END CERTIFICATE-----\n");
    let (port, files) = (free_port(), certificates.for_server().join(" "));
    let of = |file| certificates.path(file);
    for (options, text) in [
        ("--tls-cert-file gone.crt".to_owned(), "tls-cert-file gone.crt: No such file"),
        ("--tls-cert-file cut.crt".to_owned(), "cut.crt: the certificate is malformed"),
        ("--tls-ca-cert-file cut.crt".to_owned(), "cut.crt: the certificate is malformed"),
        ("--tls-ca-cert-file .".to_owned(), "tls-ca-cert-file .: this is not a regular file"),
        ("--tls-key-file locked.key".to_owned(), "locked.key: a key with a password is not supported"),
        (format!("--tls-cert-file {}", of("node.key")), "node.key: the file has no certificate"),
        (format!("--tls-key-file {}", of("node.crt")), "node.crt: the file has no private key"),
        (
            format!("--tls-key-file {}", of("client.key")),
            "client.key: this is not the key of the certificate",
        ),
        (
            format!("--tls-cert-file {}", of("old.crt")),
            "old.crt: the certificate \"CN=old\" expired on 01 Jan 2020",
        ),
        (
            format!("--tls-client-cert-file {}", of("node.crt")),
            "tls-client-cert-file needs tls-client-key-file",
        ),
        ("--tls-protocols TLSv1.1".to_owned(), "tls-protocols must allow TLSv1.2 or TLSv1.3"),
        ("--tls-ciphers DEFAULT:!AES:!CHACHA20".to_owned(), "tls-ciphers allows none of"),
        ("--tls-ciphers DEFAULT:@SECLEVEL=3".to_owned(), "a @SECLEVEL above 2 is not supported"),
        ("--tls-ciphersuites TLS_AES_128_CCM_SHA256".to_owned(), "tls-ciphersuites allows none of"),
        (format!("--port {port}"), "port and tls-port are both"),
    ] {
        folder.refuses(&format!("--tls-port {port} {files} {options}"), text);
    }
    folder.refuses("--tls-replication yes", "TLS needs tls-cert-file and tls-key-file");
    let own =
        format!("--tls-port {port} --tls-cert-file {} --tls-key-file {}", of("node.crt"), of("node.key"));
    folder.refuses(&own, "need tls-ca-cert-file or tls-ca-cert-dir");
}

#[test]
fn config_set_changes_ports_and_certificates_all_or_nothing() {
    let (first, second) = (Certificates::new(), Certificates::of_authority("Second", |_| ()));
    let (server, port) = (TestServer::start(&[]), free_port());
    let mut admin = server.client();
    let files = |of: &Certificates| of.for_server().join(" ").replace("--tls", "tls");
    assert_has(&admin.run(&format!("CONFIG SET tls-port {port}")), "TLS needs tls-cert-file");
    assert_eq!(admin.run(&format!("CONFIG SET tls-port {port} {}", files(&first))), "+OK");
    let mut early = TlsClient::of(&first, port);
    assert_eq!(early.run("PING"), "+PONG");

    let half = format!("CONFIG SET tls-cert-file {}", second.path("node.crt"));
    assert_has(&admin.run(&half), "this is not the key of the certificate");
    let taken = format!("CONFIG SET {} tls-port {}", files(&second), server.port);
    assert_has(&admin.run(&taken), "Unable to listen on this port");
    assert_eq!(ping(port, &first.for_client("client")), "+PONG");

    // A renewal keeps the names of the files.
    for file in ["ca.crt", "node.crt", "node.key"] {
        std::fs::copy(second.path(file), first.path(file)).expect("a copy");
    }
    assert_eq!(admin.run(&format!("CONFIG SET tls-cert-file {}", first.path("node.crt"))), "+OK");
    assert_eq!(ping(port, &second.for_client("client")), "+PONG");
    assert_has(&ping(port, &first.for_client("client")), "does not trust its authority");
    assert_eq!(early.run("PING"), "+PONG", "open connections stay");

    let only = "CONFIG SET tls-protocols TLSv1.2 tls-ciphers EECDH+AESGCM:!AES256 port 0";
    assert_eq!(admin.run(&format!("{only} tls-port {}", server.port)), "+OK");
    assert_eq!(ping(server.port, &second.for_client("client")), "+PONG");
}

#[test]
#[ignore = "slow"]
fn a_handshake_that_hangs_counts_as_a_client_and_is_ended() {
    let certificates = Certificates::new();
    let (mut server, port) = start(&certificates, "--maxclients 3");
    let mut client = TlsClient::of(&certificates, port);
    let mut admin = server.client();
    let mut hanging = TestClient::connect(port);
    hanging.send_raw(&[0x16, 3, 1, 1, 0, 1]);
    wait_for("it is accepted", || info(&mut admin, "connected_clients") == 3);
    assert_eq!(client.run("PING"), "+PONG");
    assert_has(&ping(port, &certificates.for_client("client")), "max number of clients");
    server.wait_for("the TLS handshake took more than 10 seconds");
    assert!(hanging.is_closed());
    assert_eq!(ping(port, &certificates.for_client("client")), "+PONG");
    assert_eq!(client.run("PING"), "+PONG", "the limit is not one for idle clients");
}

#[test]
fn a_new_client_with_tls_ends_a_busy_script() {
    let certificates = Certificates::new();
    for threads in [1, 2] {
        let (mut server, port) =
            start(&certificates, &format!("--busy-reply-threshold 1 --io-threads {threads}"));
        let mut runner = TlsClient::of(&certificates, port);
        runner.send(b"EVAL \"while true do end\" 0\r\n");
        server.wait_for("Slow script detected");
        let mut killer = TlsClient::of(&certificates, port);
        assert_has(&killer.run("GET k"), "-BUSY");
        assert_eq!(killer.run("SCRIPT KILL"), "+OK");
        assert_has(&runner.reply().unwrap(), "Script killed");
        assert_eq!(killer.run("PING"), "+PONG");
    }
}

#[test]
fn an_idle_connection_keeps_no_buffer_for_a_long_record() {
    const CLIENTS: usize = 20;
    let certificates = Certificates::new();
    let (server, port) = start(&certificates, "");
    let mut pool = [(); CLIENTS].map(|()| TlsClient::of(&certificates, port));
    let mut echo =
        |text: &str| pool.iter_mut().for_each(|client| assert!(client.run(&format!("ECHO {text}")) == text));
    echo("short");
    let mut observer = server.client();
    let before = info(&mut observer, "used_memory");
    echo(&"v".repeat(16_000));
    wait_for("the buffers are freed", || info(&mut observer, "used_memory") < before + CLIENTS * 6000);
}
