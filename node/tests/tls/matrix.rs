//! A node and a real Valkey judge the same generated certificates. The node never admits more, and
//! gives the expected reason where it admits less. `matrix.txt` lists the variants.
//!
//! Valkey refuses a whole CA file for one expired certificate. Redis judges such files.

use std::cell::Cell;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use rcgen::SanType;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use slotproof_node::net::tls::ClientOptions;

use super::{LIMIT, assert_has, ping};
use crate::support::certificates::Certificates;
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, free_port, slotproof};

const PLACES: [&str; 3] = ["root", "issuer", "leaf"];

fn program(variable: &str) -> PathBuf {
    std::env::var_os(variable).unwrap_or_else(|| panic!("{variable} names a server")).into()
}

/// Returns the lines of a section of `matrix.txt`, each with its reason.
fn variants(section: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let (_, rest) = include_str!("matrix.txt").split_once(&format!("[{section}]\n")).expect(section);
    rest.lines().take_while(|line| !line.is_empty()).map(|line| line.split_once(" => ").unwrap_or((line, "")))
}

/// The paths of a certificate and of its key.
#[derive(Clone)]
struct Made {
    crt: String,
    key: String,
}

fn text(all: &[&Made]) -> String {
    all.iter().map(|it| std::fs::read_to_string(&it.crt).expect("a file")).collect()
}

/// Makes files with OpenSSL 3.4 or later: the one beside Valkey, or else that of the system.
struct Maker(Folder, Cell<u32>);

impl Maker {
    fn new() -> Self {
        Self(Folder::empty(), Cell::new(0))
    }

    fn file(&self, content: &str) -> String {
        let name = self.1.replace(self.1.get() + 1).to_string();
        self.0.write(&name, content);
        self.0.path(&name).display().to_string()
    }

    /// Returns the path of a file with the output.
    fn openssl(&self, line: &str, more: &[&str]) -> String {
        let beside = Some(program("SLOTPROOF_VALKEY").with_file_name("openssl")).filter(|it| it.exists());
        let mut command = Command::new(beside.unwrap_or_else(|| "openssl".into()));
        let out = command.args(line.split_whitespace()).args(more).output().expect("openssl runs");
        assert!(out.status.success(), "{line}: {}", String::from_utf8_lossy(&out.stderr));
        self.file(&String::from_utf8_lossy(&out.stdout))
    }

    fn issue(&self, name: &str, issuer: Option<&Made>, variant: &str) -> Made {
        let mut key = self.file(&rcgen::KeyPair::generate().expect("a key").serialize_pem());
        let (mut subject, mut extensions) = (format!("/CN={name}"), String::new());
        let mut options = issuer.map_or(String::new(), |it| format!("-CA {} -CAkey {}", it.crt, it.key));
        if !variant.contains("basicConstraints") {
            extensions = format!("basicConstraints=CA:{}\n", name != "leaf");
        }
        for part in variant.split("; ").filter(|part| !part.is_empty() && !part.ends_with('=')) {
            match part.split_once(' ') {
                Some(("key", kind)) => key = self.openssl(&format!("genpkey {kind}"), &[]),
                Some(("-key", old)) => key = old.to_owned(),
                _ if part.starts_with('/') => subject = part.to_owned(),
                _ if part.starts_with('-') => options += &format!(" {part}"),
                _ => extensions += &format!("{part}\n"),
            }
        }
        let config = self.file(&format!("[ours]\nO=Our team\n[all]\n{extensions}"));
        options += if extensions.is_empty() { "" } else { " -extensions all" };
        let line =
            format!("req -new -x509 -not_before 20200101000000Z -config {config} -key {key} {options} -subj");
        Made { crt: self.openssl(&line, &[&subject]), key }
    }

    /// Returns a root, an issuer and a leaf, one of which has this variant.
    fn chain(&self, place: &str, variant: &str) -> [Made; 3] {
        let mut above = None;
        PLACES.map(|name| {
            let made = self.issue(name, above.as_ref(), if name == place { variant } else { "" });
            above.insert(made).clone()
        })
    }
}

struct Judge {
    server: TestServer,
    admin: TestClient,
    port: u16,
    roots: Arc<RootCertStore>,
    _files: (Folder, Certificates),
}

impl Judge {
    fn start(program: Command) -> Self {
        let (folder, own, port) = (Folder::empty(), Certificates::new(), free_port());
        own.issue("node", |it| it.subject_alt_names = vec![SanType::IpAddress(Ipv4Addr::LOCALHOST.into())]);
        let (mut command, plain) = folder.command(program);
        let options = format!("--bind 127.0.0.1 --tls-port {port} --tls-cluster yes --loglevel verbose");
        command.args(options.split(' ')).args(own.for_server());
        let server = TestServer::spawn(command, plain);
        let (mut admin, mut roots) = (server.client(), RootCertStore::empty());
        assert_eq!(admin.run("SET k v"), "+OK");
        roots.add(CertificateDer::from_pem_file(own.path("ca.crt")).unwrap()).unwrap();
        Self { server, admin, port, roots: roots.into(), _files: (folder, own) }
    }

    /// Returns whether a peer is admitted as a client and as a server, in TLS 1.2 and then in 1.3. The
    /// error is the reply that refuses `trusted`: a CA file, a CA directory, or both with a space.
    #[allow(deprecated, reason = "ring is the only provider in this build")]
    fn admits(&mut self, trusted: &str, shown: &[&Made]) -> Result<Vec<bool>, String> {
        let alone = if trusted.ends_with('/') { ("", trusted) } else { (trusted, "") };
        let (file, dir) = trusted.split_once(' ').unwrap_or(alone);
        let words = ["CONFIG", "SET", "tls-ca-cert-file", file, "tls-ca-cert-dir", dir];
        let reply = self.admin.run_args(&words.map(str::as_bytes));
        if reply != "+OK" {
            return Err(reply);
        }
        let chain = shown.iter().map(|it| CertificateDer::from_pem_file(&it.crt).unwrap()).collect();
        let key = any_supported_type(&PrivateKeyDer::from_pem_file(&shown[0].key).unwrap()).unwrap();
        let peer = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
        let mut verdicts = Vec::new();
        for version in [&TLS12, &TLS13] {
            let client = ClientConfig::builder_with_protocol_versions(&[version]);
            let client = client.with_root_certificates(self.roots.clone());
            verdicts.push(self.answers(client.with_client_cert_resolver(peer.clone())));
            let server = ServerConfig::builder_with_protocol_versions(&[version]).with_no_client_auth();
            verdicts.push(self.migrates_to(server.with_cert_resolver(peer.clone())));
        }
        Ok(verdicts)
    }

    fn answers(&self, config: ClientConfig) -> bool {
        let session = ClientConnection::new(config.into(), Ipv4Addr::LOCALHOST.into()).unwrap();
        let mut stream = StreamOwned::new(session, TestClient::connect(self.port).stream);
        stream.sock.set_nodelay(true).unwrap();
        stream.write_all(b"PING\r\n").is_ok() && stream.read_exact(&mut [0]).is_ok()
    }

    fn migrates_to(&mut self, config: ServerConfig) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        self.admin.send_raw(format!("MIGRATE 127.0.0.1 {port} k 0 60000 COPY\r\n").as_bytes());
        let (socket, _) = listener.accept().unwrap();
        // A second attempt fails at once.
        drop(listener);
        socket.set_read_timeout(Some(LIMIT)).and(socket.set_nodelay(true)).unwrap();
        let session = ServerConnection::new(config.into()).unwrap();
        let is_sent = StreamOwned::new(session, socket).read_exact(&mut [0]).is_ok();
        self.admin.reply();
        is_sent
    }
}

struct Matrix {
    node: Judge,
    valkey: Judge,
    redis: Judge,
    faults: Vec<String>,
    /// How many handshakes the node has refused, and how many it has admitted.
    counts: [usize; 2],
}

impl Matrix {
    fn run(rows: impl FnOnce(&mut Self, &Maker)) {
        let [valkey, redis] =
            ["SLOTPROOF_VALKEY", "SLOTPROOF_REDIS8"].map(|it| Judge::start(Command::new(program(it))));
        let mut it =
            Self { node: Judge::start(slotproof()), valkey, redis, faults: Vec::new(), counts: [0; 2] };
        rows(&mut it, &Maker::new());
        eprintln!("refused and admitted: {:?}", it.counts);
        assert!(it.faults.is_empty(), "{}", it.faults.join("\n"));
        assert!(it.counts.iter().all(|count| *count > 50));
    }

    fn compare(&mut self, row: &str, trusted: &str, shown: &[&Made], reason: &str) {
        let theirs = self.valkey.admits(trusted, shown).or_else(|_| self.redis.admits(trusted, shown));
        let theirs = theirs.unwrap_or_else(|_| vec![false; 4]);
        self.node.server.log.try_iter().for_each(drop);
        let result = self.node.admits(trusted, shown);
        let ours = result.clone().unwrap_or_else(|_| vec![false; 4]);
        ours.iter().for_each(|it| self.counts[usize::from(*it)] += 1);
        match result {
            _ if ours == theirs => {}
            _ if reason.is_empty() || ours.contains(&true) => {
                self.faults.push(format!("{row}: the node {result:?}, Valkey {theirs:?}"));
            }
            Ok(_) => drop(self.node.server.wait_for(reason)),
            Err(reply) => assert_has(&reply, reason),
        }
    }
}

#[test]
#[ignore = "long: 85 s, needs Valkey 9.1, Redis 8.8 and openssl"]
fn each_variant_at_each_place_of_a_chain() {
    Matrix::run(|matrix, maker| {
        for (section, places) in [("each place", &PLACES[..]), ("each authority", &PLACES[..2])] {
            for (variant, reason) in variants(section) {
                for place in places {
                    let [root, issuer, leaf] = &maker.chain(place, variant);
                    let mut compare = |how: &str, listed: &[&Made], shown: &[&Made]| {
                        let row = format!("{place} with {variant}, {how}");
                        matrix.compare(&row, &maker.file(&text(listed)), shown, reason);
                    };
                    compare("issuer shown", &[root], &[leaf, issuer]);
                    compare("issuer listed", &[root, issuer], &[leaf]);
                    if *place == "leaf" {
                        let pinned = &maker.issue("leaf", None, variant);
                        compare("pinned", &[pinned, root], &[pinned]);
                    }
                }
            }
        }
    });
}

#[test]
#[ignore = "long: 45 s, needs Valkey 9.1, Redis 8.8 and openssl"]
fn each_name_below_each_constraint() {
    Matrix::run(|matrix, maker| {
        for (base, _) in variants("constraints") {
            for (place, kind) in [("root", "permitted"), ("issuer", "permitted"), ("issuer", "excluded")] {
                let [root, issuer, _] =
                    &maker.chain(place, &format!("nameConstraints=critical,{kind};{base}"));
                for (name, reason) in variants("names") {
                    let (leaf, row) =
                        (maker.issue("leaf", Some(issuer), name), format!("{place} {kind} {base}: {name}"));
                    matrix.compare(&row, &root.crt, &[&leaf, issuer], reason);
                }
            }
        }
    });
}

#[test]
#[ignore = "long: 40 s, needs Valkey 9.1, Redis 8.8 and openssl"]
fn each_ca_file_with_each_chain() {
    Matrix::run(|matrix, maker| {
        let [root, issuer, leaf] = &maker.chain("", "");
        let other = &maker.issue("other", None, "");
        let again =
            |name, old: &Made, above, how| maker.issue(name, above, &format!("-key {}; {how}", old.key));
        let expired = &again("root", root, None, "-not_after 20210101000000Z");
        let crossed = &again("root", root, Some(other), "");
        let limited = &again("issuer", issuer, Some(root), "extendedKeyUsage=serverAuth");
        let unnamed = "authorityKeyIdentifier=none";
        let [false_root, false_issuer, forged] = &maker.chain("issuer", unnamed);
        let chains: [(&str, &[&Made]); 10] = [
            ("the leaf", &[leaf]),
            ("a chain", &[leaf, issuer]),
            ("a chain in disorder", &[leaf, other, root, issuer, issuer]),
            ("a crossed chain", &[leaf, issuer, crossed]),
            ("the root", &[root]),
            ("a copy of the root", &[&again("root", root, None, "")]),
            ("a forged issuer", &[forged, false_issuer, false_root]),
            ("a forged leaf", &[&maker.issue("leaf", Some(false_issuer), unnamed), issuer]),
            ("a child of the leaf", &[&maker.issue("child", Some(leaf), ""), leaf, issuer]),
            ("another key", &[&Made { key: other.key.clone(), ..leaf.clone() }, issuer]),
        ];
        let mut files = [
            ("the root", text(&[root])),
            ("all", text(&[leaf, issuer, root, root])),
            ("another root", text(&[other])),
            ("the issuer and another root", text(&[issuer, other])),
            ("the leaf", text(&[leaf])),
            ("the issuer", text(&[issuer])),
            ("a limited issuer alone", text(&[limited])),
            ("a renewed root", text(&[expired, root])),
            ("a crossed root", text(&[crossed, other])),
            ("a limited issuer", text(&[limited, root])),
            ("another spelling", text(&[&again("ROOT", root, None, "")])),
            ("byte order marks", format!("\u{feff}{}\u{feff}{}", text(&[other]), text(&[root]))),
            ("CR LF and text", format!("The root\n{}The end", text(&[root])).replace('\n', "\r\n")),
            ("a comment", format!("{}#{}", text(&[other]), text(&[root]))),
            ("an old label", text(&[root]).replace("CERTIFICATE", "X509 CERTIFICATE")),
            ("a key", std::fs::read_to_string(&root.key).unwrap() + &text(&[root])),
        ]
        .map(|(name, content)| (name.to_owned(), maker.file(&content)))
        .to_vec();
        for settings in [
            "-setalias name",
            "-addtrust clientAuth",
            "-addtrust emailProtection",
            "-addreject clientAuth",
            "-addtrust anyExtendedKeyUsage -addreject serverAuth",
        ] {
            for (name, it, with) in
                [("root", root, other), ("issuer", issuer, root), ("limited", limited, other)]
            {
                let crt = maker.openssl(&format!("x509 -trustout -in {} {settings}", it.crt), &[]);
                let content = text(&[&Made { crt, ..it.clone() }, with]);
                files.push((format!("{name} {settings}"), maker.file(&content)));
            }
        }
        let dir = |name| format!("{}/{name}/", maker.0.name());
        for file in ["hashed/root.pem", "plain/root.pem", "misnamed/00000000.0"] {
            maker.0.write(file, text(&[root]));
        }
        maker.openssl("rehash", &[&dir("hashed")]);
        files.extend(["hashed", "misnamed"].map(|name| (name.to_owned(), dir(name))));
        for (listed, path) in &files {
            for (shown, chain) in chains {
                matrix.compare(&format!("{listed} listed, {shown} shown"), path, chain, "");
            }
        }
        matrix.compare("a directory without hashes", &dir("plain"), &[leaf, issuer], "openssl rehash");
    });
}

#[test]
#[ignore = "long: 25 s, needs Valkey 9.1, Redis 8.8 and openssl"]
fn each_pair_of_authorities_with_one_name() {
    Matrix::run(|matrix, maker| {
        let issue = |name, above: Option<&Made>, how: &str| {
            maker.issue(name, above, &format!("authorityKeyIdentifier=none; {how}"))
        };
        let [first, second, edwards, expired] =
            &["", "", "key -algorithm ED25519", "-not_after 20210101000000Z"]
                .map(|how| issue("root", None, how));
        let all = [first, second, edwards, expired, &issue("root", Some(edwards), "")];
        let peers =
            all.map(|it| [issue("leaf", Some(it), ""), maker.issue("leaf", Some(it), ""), it.clone()]);
        let mut compare = |row: &str, trusted: &str, signers: [usize; 2]| {
            for (n, peer) in signers.iter().flat_map(|i| &peers[*i]).enumerate() {
                matrix.compare(&format!("{row} {signers:?}, peer {n}"), trusted, &[peer], "");
            }
        };
        for (a, b) in (0..all.len()).flat_map(|a| (0..all.len()).map(move |b| (a, b))) {
            compare("a file", &maker.file(&text(&[all[a], all[b]])), [a, b]);
        }
        let other = &issue("other", Some(first), "");
        let back = &issue("root", Some(other), &format!("-key {}", first.key));
        compare("a circle", &maker.file(&text(&[back, other, first])), [0, 1]);

        let dir = |name: &str, files: &[(u8, &[&Made])]| {
            for (number, content) in files {
                let hash =
                    std::fs::read_to_string(maker.openssl("x509 -noout -hash -in", &[&content[0].crt]));
                maker.0.write(&format!("{name}/{}.{number}", hash.unwrap().trim()), text(content));
            }
            format!("{}/{name}/", maker.0.name())
        };
        compare("a directory", &dir("both", &[(0, &[first]), (1, &[second])]), [0, 1]);
        compare("a gap", &dir("gap", &[(0, &[first]), (2, &[second])]), [0, 1]);
        compare("no first number", &dir("late", &[(1, &[second])]), [0, 1]);
        compare("another hash", &dir("bundle", &[(0, &[other, second])]), [0, 1]);
        compare(
            "a file and a directory",
            &format!("{} {}", first.crt, dir("one", &[(0, &[second])])),
            [0, 1],
        );
    });
}

#[test]
#[ignore = "needs Valkey 9.1, Redis 8.8 and openssl"]
fn each_damage_to_each_section() {
    let damages: [fn(&str) -> String; 20] = [
        |it| it.to_owned(),
        |it| it.trim_end().to_owned(),
        |it| it[1..].to_owned(),
        |it| format!("\n\u{feff}{it}"),
        |it| it.replace('\n', "\r"),
        |it| it.replace('\n', " \t\r\n"),
        |it| it.replace('\n', "\n\n"),
        |it| it.replace('\n', " ") + "\n",
        |it| it.replace('=', ""),
        |it| it.replacen('\n', "\n\n", 1),
        |it| it.replacen('\n', "\n\n", 2),
        |it| it.replacen('\n', "\n  ", 2),
        |it| it.replacen('\n', " text\n", 1),
        |it| it.replacen('\n', "\nName: text\n\n", 1),
        |it| it.replacen("\nM", "\n*", 1),
        |it| it.replacen("\nM", "\nA", 1),
        |it| it.replace("\n-----END", "\n\n-----END"),
        |it| it.replace("END ", "END X"),
        |it| format!("{} text\n", it.trim_end()),
        |it| it.replacen(it.split_inclusive('\n').nth(2).unwrap(), "", 1),
    ];
    Matrix::run(|matrix, maker| {
        let [root, issuer, leaf] = &maker.chain("", "");
        let other = maker.issue("other", None, "");
        let key = maker.openssl("ec -in", &[&other.key]);
        let sections = [&root.crt, &other.crt, &key].map(|it| std::fs::read_to_string(it).unwrap());
        for (n, damage) in damages.iter().enumerate() {
            for place in 0..sections.len() {
                let mut sections = sections.clone();
                sections[place] = damage(&sections[place]);
                sections.swap(0, 1);
                let (row, file) = (format!("damage {n} to section {place}"), maker.file(&sections.concat()));
                // OpenSSL passes over a section that has lost its line breaks.
                let reason =
                    if sections.iter().any(|it| it.lines().count() == 1) { "BEGIN is not alone" } else { "" };
                matrix.compare(&row, &file, &[leaf, issuer], reason);
            }
        }
    });
}

#[test]
#[ignore = "needs Valkey 9.1 and openssl"]
fn own_files_of_valkey_work_or_are_refused_with_their_reason() {
    let maker = Maker::new();
    let mut valkey = Judge::start(Command::new(program("SLOTPROOF_VALKEY")));
    let check = &mut |[root, issuer, leaf]: &[Made; 3], own: &Made, reason: &str| {
        let (trusted, port, folder) = (maker.file(&text(&[issuer, root])), free_port(), Folder::empty());
        let files =
            format!("--tls-cert-file {} --tls-key-file {} --tls-ca-cert-file {trusted}", own.crt, own.key);
        assert_eq!(valkey.admin.run(&format!("CONFIG SET {}", files.replace("--tls", "tls"))), "+OK");
        let options = format!("--tls-port {port} {files}");
        if !reason.is_empty() {
            return drop(folder.refuses(&options, reason));
        }
        let (_node, mut client) = (folder.start(&options), ClientOptions::default());
        [client.cacert, client.cert, client.key] =
            [&root.crt, &leaf.crt, &leaf.key].map(|it| Some(it.into()));
        assert_eq!([ping(port, &client), ping(valkey.port, &client)], ["+PONG"; 2]);
    };
    for (place, variant, reason) in [
        ("leaf", "certificatePolicies=critical,1.2.3.4", ""),
        ("leaf", "basicConstraints=; -x509v1", ""),
        ("leaf", "key -algorithm RSA", ""),
        ("leaf", "key -algorithm ED25519", ""),
        ("leaf", "key -algorithm EC -pkeyopt group:P-384", ""),
        ("root", "-sha512", ""),
        ("leaf", "-sha512", "\"CN=leaf\" has an unsupported signature (ecdsa-with-SHA512)"),
        ("issuer", "-sha512", "\"CN=issuer\" has an unsupported signature"),
        ("root", "key -algorithm EC -pkeyopt group:P-521", "secp521r1"),
        ("leaf", "key -algorithm EC -pkeyopt group:P-521", "secp521r1"),
        ("leaf", "key -algorithm RSA -pkeyopt rsa_keygen_pubexp:3", "an exponent of at least 65537"),
    ] {
        let chain = maker.chain(place, variant);
        check(&chain, &chain[2], reason);
    }
    let chain = maker.chain("", "");
    let Made { crt, key } = &chain[2];
    let bare = maker.openssl("ec -no_public -in", &[key]);
    let marked = [crt, key].map(|it| format!("\u{feff}{}", std::fs::read_to_string(it).unwrap())).concat();
    for (crt, key) in [
        (crt.clone(), maker.openssl("pkey -in", &[&bare])),
        (crt.clone(), maker.openssl("ec -conv_form compressed -param_enc explicit -in", &[key])),
        (maker.openssl("x509 -text -addtrust serverAuth -in", &[crt]), bare),
        (maker.file(&marked), maker.file(&marked)),
    ] {
        check(&chain, &Made { crt, key }, "");
    }
}
