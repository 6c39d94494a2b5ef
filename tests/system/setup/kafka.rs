//! One broker of Apache Kafka on loopback, which is also its own KRaft controller. It has the topic
//! `counts` with four partitions, and ends with its test.

use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};

use onebox_harness::output;
use test_harness::{Server, TestFolder, await_condition, reserve_port};

use crate::setup::programs;

pub(crate) struct Broker {
    process: Server,
    /// The address without encryption and authentication.
    pub(crate) address: String,
    /// The address with TLS and the certificate `broker.pem`. It requires the certificate
    /// `client.pem`, and SASL with the user `payments` and the password `sesame`.
    pub(crate) secure_address: String,
    /// Keeps the ports from other tests during a restart.
    ports: [tokio::net::TcpSocket; 3],
}

impl Broker {
    /// Starts a broker with its data and certificates in a folder, and waits for the topic.
    pub(crate) fn start(folder: &TestFolder) -> Broker {
        let ports = [(); 3].map(|()| reserve_port());
        let [address, secure_address, controller] =
            ports.each_ref().map(|port| port.local_addr().unwrap().to_string());
        let settings = include_str!("kafka.properties")
            .replace("127.0.0.1:9092", &address)
            .replace("127.0.0.1:9093", &secure_address)
            .replace("127.0.0.1:9094", &controller);
        fs::write(folder.join("kafka.properties"), settings).unwrap();
        write_certificate(folder, "broker");
        write_certificate(folder, "client");

        let format = "kafka.tools.StorageTool format --config kafka.properties \
                      --cluster-id b25lYm94LXRlc3Qta2Fma2 \
                      --add-scram SCRAM-SHA-256=[name=payments,password=sesame] \
                      --add-scram SCRAM-SHA-512=[name=payments,password=sesame]";
        output(&mut java(folder, format)).unwrap();
        let process = launch(folder);
        let broker = Broker { process, address, secure_address, ports };
        // The request for its metadata creates the topic.
        await_condition("each partition has a leader", || {
            broker.kcat("-L -m 60", "").matches("leader 1,").count() == 4
        });
        broker
    }

    /// Stops the broker, calls a function, and starts the broker again.
    pub(crate) fn restart(self, folder: &TestFolder, meanwhile: impl FnOnce()) -> Broker {
        let Broker { process, address, secure_address, ports } = self;
        process.terminate();
        process.exit();
        meanwhile();
        Broker { process: launch(folder), address, secure_address, ports }
    }

    /// Runs kcat on the topic.
    pub(crate) fn kcat(&self, words: &str, input: &str) -> String {
        let mut kcat = programs::command("kcat");
        kcat.args(["-q", "-b", &self.address, "-t", "counts"]).args(words.split(' '));
        let mut kcat = kcat.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        kcat.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = kcat.wait_with_output().unwrap();
        assert!(output.status.success(), "kcat {words}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn launch(folder: &TestFolder) -> Server {
    let process = Server::launch(java(folder, "kafka.Kafka kafka.properties"));
    process.await_line("Kafka Server started");
    process
}

/// Writes `NAME.pem`, and `NAME.key` with both the key and the certificate, as Kafka needs them.
fn write_certificate(folder: &TestFolder, name: &str) {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut subject = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    subject.distinguished_name.push(rcgen::DnType::CommonName, name);
    let certificate = subject.self_signed(&key).unwrap().pem();
    fs::write(folder.join(&format!("{name}.key")), key.serialize_pem() + &certificate).unwrap();
    fs::write(folder.join(&format!("{name}.pem")), certificate).unwrap();
}

/// Returns the command of a class with its arguments. The process also ends if the test is killed.
fn java(folder: &TestFolder, words: &str) -> Command {
    let mut java = programs::command("setpriv");
    java.args(["--pdeathsig", "KILL"]).arg(programs::find("java"));
    // The process lives for seconds, so optimizing its code would only cost time.
    java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx512m"]);
    java.args(["-Djava.io.tmpdir=.", "-cp"]).arg(programs::installed("kafka", "jars").join("*"));
    java.args(words.split(' ')).current_dir(folder.join(""));
    java
}
