//! Runs the load balancers with the configurations in `deploy/` in front of three nodes.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use onebox_harness::{Process, Signal};
use test_harness::{TestFolder, await_condition};

use crate::drills::network;
use crate::setup::programs;

/// The address in both configurations.
const LISTEN: &str = "127.0.0.1:8080";

/// The load balancers that the drill tests.
pub(crate) const BALANCERS: [&str; 2] = ["haproxy", "nginx"];

pub(crate) struct Balancer(Process);

impl Balancer {
    /// Starts a load balancer for the nodes at port 8080 of the first three machines.
    pub(crate) fn start(name: &str, folder: &TestFolder) -> Balancer {
        let file = if name == "haproxy" { "haproxy.cfg" } else { "nginx.conf" };
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy").join(file);
        let mut text = fs::read_to_string(&path).expect("the configuration exists");
        for machine in 1..=3 {
            text = text.replace(
                &format!("127.0.0.1:808{machine}"),
                &format!("{}:8080", network::address(machine)),
            );
        }
        let mut command = command(name, &text, folder);
        // SIGTERM also ends its worker processes. SIGKILL would not.
        let child = Process::start(&mut command, Signal::TERM).expect("it can be started");
        let mut balancer = Balancer(child);
        await_condition("the load balancer accepts connections", || {
            let ended = balancer.0.try_wait().expect("the status of the process can be read");
            assert!(ended.is_none(), "{name} exited: {ended:?}; its output is above");
            TcpStream::connect(Balancer::address()).is_ok()
        });
        balancer
    }

    pub(crate) fn address() -> SocketAddr {
        LISTEN.parse().expect("the address is valid")
    }
}

/// Returns the command that runs a load balancer with the text of a configuration.
pub(crate) fn command(name: &str, text: &str, folder: &TestFolder) -> Command {
    let mut command = Command::new(programs::installed("balancers", &format!("usr/sbin/{name}")));
    let written = folder.join(&format!("{name}.conf"));
    // A user namespace has only the user root, and the default directories are not writable.
    let paths = "access_log off; client_body_temp_path body; proxy_temp_path proxy; \
                 fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;";
    fs::write(&written, text.replace("access_log off;", paths)).expect("a file can be written");
    if name == "haproxy" {
        command.arg("-db").arg("-f").arg(&written);
    } else {
        let folder = folder.join("nginx");
        fs::create_dir_all(&folder).expect("the directory can be created");
        command.arg("-p").arg(&folder).arg("-c").arg(&written);
        command.args(["-e", "stderr", "-g", "daemon off; user root; pid pid;"]);
    }
    command.stdin(Stdio::null()).stdout(Stdio::null());
    command
}
