//! Tests of TLS between nodes: the bus, replication, MIGRATE, and the ports that clients are told.

use slotproof_model::{
    Address, Body, Epoch, Flags, Header, Heartbeat, Message, NodeId, SLOTS, SlotSet, wire,
};

use super::*;

/// A cluster node with both kinds of ports.
struct Node {
    server: TestServer,
    tls: u16,
    bus: u16,
    admin: TestClient,
    id: String,
}

impl Node {
    fn start(certificates: &Certificates, options: &str) -> Self {
        let bus = free_port();
        let ours = "--cluster-enabled yes --cluster-linearizable no --cluster-require-full-coverage no --repl-diskless-sync-delay 0";
        let (server, tls) = start(certificates, &format!("{ours} --cluster-port {bus} {options}"));
        let mut admin = server.client();
        let id = admin.run("CLUSTER MYID").trim_matches('"').to_owned();
        Self { server, tls, bus, admin, id }
    }

    fn meet(&mut self, other: &Self) {
        assert_eq!(self.admin.run(&format!("CLUSTER MEET 127.0.0.1 {} {}", other.tls, other.bus)), "+OK");
    }

    fn nodes_conf(&self) -> String {
        std::fs::read_to_string(self.server.dir.path().join("nodes.conf")).expect("nodes.conf")
    }
}

#[test]
fn each_client_and_each_replica_gets_the_port_of_its_kind() {
    let certificates = Certificates::new();
    std::thread::scope(|scope| {
        for (cluster, replication) in [("yes", "yes"), ("yes", "no"), ("no", "yes")] {
            let certificates = &certificates;
            scope.spawn(move || ports_fit(certificates, cluster, replication));
        }
    });
}

fn ports_fit(certificates: &Certificates, cluster: &str, replication: &str) {
    let options = format!("--tls-cluster {cluster} --tls-replication {replication}");
    let [mut master, mut replica] = [(); 2].map(|()| Node::start(certificates, &options));
    assert_eq!(master.admin.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    master.meet(&replica);
    let (plain, tls, bus) = (master.server.port, master.tls, master.bus);
    let mut secure = TlsClient::of(certificates, replica.tls);
    wait_for("a plain client is redirected", || {
        replica.admin.run("GET b") == format!("-MOVED 3300 127.0.0.1:{plain}")
    });
    assert_eq!(secure.run("GET b"), format!("-MOVED 3300 127.0.0.1:{tls}"));
    assert_has(&secure.run("CLUSTER NODES"), &format!(" 127.0.0.1:{tls}@{bus} "));
    assert_has(&replica.admin.run("CLUSTER NODES"), &format!(" 127.0.0.1:{plain}@{bus} "));
    assert_has(&replica.admin.run("CLUSTER SLOTS"), &format!("\"127.0.0.1\", :{plain}, "));
    assert_has(&replica.admin.run("CLUSTER SHARDS"), &format!("\"port\", :{plain}, \"tls-port\", :{tls}, "));

    assert_eq!(replica.admin.run(&format!("CLUSTER REPLICATE {}", master.id)), "+OK");
    wait_for("the master serves", || master.admin.run("SET b 1") == "+OK");
    assert_eq!(master.admin.run("WAIT 1 0"), ":1");
    let [to, from] = if replication == "yes" { [tls, replica.tls] } else { [plain, replica.server.port] };
    assert_eq!(info(&mut replica.admin, "master_port"), usize::from(to));
    assert_has(&master.admin.run("INFO replication"), &format!("ip=127.0.0.1,port={from},state=online"));
    assert_has(&replica.nodes_conf(), &format!(" 127.0.0.1:{plain}@{bus},,tls-port={tls} "));
}

#[test]
fn migrate_speaks_tls_in_a_tls_cluster() {
    let (certificates, foreign) = (Certificates::new(), Certificates::of_authority("Another one", |_| ()));
    let (mut source, _) = start(&certificates, "--tls-cluster yes");
    let ((target, port), (_stranger, foreign_port)) = (start(&certificates, ""), start(&foreign, ""));
    let mut client = source.client();
    assert_eq!(client.run("SETRANGE k 3000000 x"), ":3000001");
    assert_has(&client.run(&format!("MIGRATE 127.0.0.1 {foreign_port} k 0 60000")), "-IOERR");
    assert_has(&source.wait_for("MIGRATE to"), "is issued by \"CN=Another one\"");
    assert_has(&client.run(&format!("MIGRATE 127.0.0.1 {} k 0 50", target.port)), "-IOERR");
    assert_eq!(client.run(&format!("MIGRATE 127.0.0.1 {port} k 0 60000")), "+OK");
    assert_eq!([client.run("EXISTS k"), target.client().run("STRLEN k")], [":0", ":3000001"]);
}

fn meet_frame() -> Vec<u8> {
    let header = Header {
        sender: NodeId::from_seed(7),
        current_epoch: Epoch::ZERO,
        config_epoch: Epoch::ZERO,
        offset: 0,
        slots: SlotSet::new(SLOTS),
        master: None,
        address: Address { ip: "127.0.0.1".into(), port: free_port(), pport: 0, cport: free_port() },
        flags: Flags::MASTER,
        state_ok: false,
        paused: false,
        force_ack: false,
    };
    let body = Body::Heartbeat { kind: Heartbeat::Meet, gossip: Vec::new(), hostname: None };
    wire::encode(&Message { header, body })
}

#[test]
fn only_a_peer_with_a_certificate_speaks_on_the_bus() {
    let (certificates, foreign) = (Certificates::new(), Certificates::of_authority("Another one", |_| ()));
    let mut node = Node::start(&certificates, "--tls-cluster yes --tls-auth-clients no");
    let meet = |options: &ClientOptions| -> io::Result<[u8; 4]> {
        let (mut peer, mut answer) = (TlsClient::connect(node.bus, options)?, [0; 4]);
        peer.0.get_mut().write_all(&meet_frame())?;
        peer.0.read_exact(&mut answer).map(|()| answer)
    };
    TestClient::connect(node.bus).send_raw(&meet_frame());
    node.server.wait_for("cluster bus from 127.0.0.1: TLS: the peer does not speak TLS");
    assert_has(
        &meet(&without_certificate(&certificates)).unwrap_err().to_string(),
        "wants a client certificate",
    );
    let mut stranger = foreign.for_client("client");
    stranger.insecure = true;
    assert_has(&meet(&stranger).unwrap_err().to_string(), "does not trust its authority");
    assert_has(&node.admin.run("CLUSTER INFO"), "cluster_stats_messages_received:0");

    assert_eq!(&meet(&certificates.for_client("client")).expect("a PONG"), b"RCmb");
    assert_has(&node.admin.run("CLUSTER INFO"), "cluster_stats_messages_received:1");

    let other = Node::start(&foreign, "--tls-cluster yes");
    node.meet(&other);
    assert_has(&node.server.wait_for("cluster bus to 127.0.0.1"), "is issued by \"CN=Another one\"");
}

/// A node with data waits at its start until another node runs.
#[test]
fn only_a_peer_with_a_certificate_is_a_witness_of_a_start() {
    let (certificates, folder) = (Certificates::new(), Folder::empty());
    let (port, bus) = (free_port(), free_port());
    let files = certificates.for_tls_only(port).join(" ");
    let options = format!(
        "--cluster-enabled yes --cluster-linearizable no --cluster-port {bus} --cluster-require-full-coverage no --appendonly yes {files}"
    );
    let mut first = folder.start(&options);
    let mut admin = TlsClient::of(&certificates, port);
    assert_eq!(admin.run("CLUSTER ADDSLOTSRANGE 0 8000"), "+OK");
    wait_for("it serves", || admin.run("SET b 1") == "+OK");
    admin.send(b"SHUTDOWN\r\n");
    first.child.wait().expect("it ends");
    let (peer, peer_port, peer_bus) = (NodeId::from_seed(2), free_port(), free_port());
    let line =
        format!("{peer} 127.0.0.1:0@{peer_bus},,tls-port={peer_port} master - 0 0 0 connected 8001-16383\n");
    folder.write("nodes.conf", [line.into_bytes(), folder.read("nodes.conf")].concat());
    let _server = folder.start(&options);
    let mut admin = TlsClient::of(&certificates, port);
    let mut waits = || admin.run("INFO everything").contains("no-witness");
    wait_for("it waits", &mut waits);

    let mut stranger = TestClient::connect(bus);
    stranger.send_raw(&meet_frame());
    wait_for("the stranger is closed", || stranger.is_closed());
    // The node has looked at its bus twice when it has closed a second connection.
    let mut second = TestClient::connect(bus);
    second.send_raw(&meet_frame());
    wait_for("the second one is closed", || second.is_closed());
    assert!(waits());

    let mut peer = TlsClient::of(&certificates, bus);
    peer.send(&meet_frame());
    wait_for("it joins", || !waits());
}

#[test]
fn a_revoked_node_is_refused_on_the_bus_and_as_a_master() {
    let certificates = Certificates::new();
    certificates.issue("stolen", |it| it.serial_number = Some(7.into()));
    let [crt, key, file] = ["stolen.crt", "stolen.key", "all.crt"].map(|it| certificates.path(it));
    let authority = std::fs::read_to_string(certificates.path("ca.crt")).unwrap();
    std::fs::write(&file, authority + &certificates.revoke(7)).unwrap();
    let mut stolen =
        Node::start(&certificates, &format!("--tls-cluster yes --tls-cert-file {crt} --tls-key-file {key}"));
    let mut member = Node::start(&certificates, &format!("--tls-cluster yes --tls-ca-cert-file {file}"));
    stolen.meet(&member);
    member.server.wait_for("\"CN=stolen\" is revoked");
    let options =
        format!("--tls-replication yes --tls-ca-cert-file {file} --replicaof 127.0.0.1 {}", stolen.tls);
    start(&certificates, &options).0.wait_for("\"CN=stolen\" is revoked");
}
