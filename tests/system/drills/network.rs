//! A simulated network of machines: network namespaces on this machine, connected by `relay.py`,
//! which can delay and drop packets.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// An address range reserved for benchmarks (RFC 2544).
const NETWORK: &str = "198.18.77";

pub(crate) struct Network {
    relay: Child,
    orders: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

impl Network {
    /// Starts a network of `machines` machines and this one.
    pub(crate) fn start(machines: usize) -> Result<Network, String> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("drills/relay.py");
        let mut command = Command::new("python3");
        command
            .arg(script)
            .args((1..=machines).map(|machine| format!("{}={}", name(machine), address(machine))));
        command.arg(format!("here={NETWORK}.200"));
        let mut relay = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .map_err(|error| format!("python3 cannot be started: {error}"))?;
        let (orders, answers) =
            (relay.stdin.take(), relay.stdout.take().expect("standard output is piped"));
        let mut network = Network { relay, orders, answers: BufReader::new(answers) };
        match network.answer() {
            Ok(()) => Ok(network),
            Err(_) => Err("a network of namespaces needs root, ip and /dev/net/tun; the errors above show what is missing".to_owned()),
        }
    }

    /// Returns the command prefix that runs a command on a machine.
    pub(crate) fn on(&self, machine: usize) -> [String; 4] {
        [
            "ip".to_owned(),
            "netns".to_owned(),
            "exec".to_owned(),
            format!("onebox-{}-{}", self.relay.id(), name(machine)),
        ]
    }

    /// Drops all packets from one machine to another.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.order(&format!("cut {} {}", name(from), name(to)));
    }

    /// Delays all packets from and to a machine.
    pub(crate) fn slow(&mut self, machine: usize, ms: u32) {
        self.order(&format!("slow {} {ms}", name(machine)));
    }

    /// Drops a percentage of the packets from and to a machine.
    pub(crate) fn lossy(&mut self, machine: usize, percent: u32) {
        self.order(&format!("lossy {} {percent}", name(machine)));
    }

    pub(crate) fn heal(&mut self) {
        self.order("heal");
    }

    fn order(&mut self, order: &str) {
        writeln!(
            self.orders.as_ref().expect("standard input is open until the network is dropped"),
            "{order}"
        )
        .expect("the relay runs");
        self.answer().expect("the relay executes the command");
    }

    fn answer(&mut self) -> Result<(), String> {
        let mut line = String::new();
        self.answers.read_line(&mut line).map_err(|error| error.to_string())?;
        if line == "ok\n" { Ok(()) } else { Err(line) }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Closing its standard input ends the relay, which removes the namespaces.
        drop(self.orders.take());
        let _ = self.relay.wait();
    }
}

/// Returns the address of a machine. The first machine has number 1.
pub(crate) fn address(machine: usize) -> String {
    format!("{NETWORK}.{machine}")
}

fn name(machine: usize) -> String {
    format!("n{machine}")
}
