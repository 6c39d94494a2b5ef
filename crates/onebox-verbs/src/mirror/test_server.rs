//! A PostgreSQL server for one test. The system tests include this file, too.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::programs;

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// The server stops when this value is dropped.
pub(crate) struct TestServer {
    /// Contains the data and the socket.
    folder: PathBuf,
    is_root: bool,
    port: u16,
    process: Option<Child>,
}

impl TestServer {
    /// Starts a server with a Unix socket. With a PEM certificate and its key, it also has a port
    /// with TLS and passwords.
    pub(crate) fn start(name: &str, tls: Option<(u16, &str, &str)>) -> TestServer {
        let folder = std::env::temp_dir().join(format!("onebox-{name}-{}", std::process::id()));
        fs::create_dir(&folder).unwrap();
        let is_root = folder.metadata().unwrap().uid() == 0;
        let port = tls.map_or(5432, |(port, ..)| port);
        let mut server = TestServer { folder, is_root, port, process: None };
        server.set_mode("", 0o700);
        let options = "data -U admin -E UTF8 --no-locale --no-sync --auth-local=trust \
                       --auth-host=scram-sha-256";
        let made = server.program("initdb").args(options.split(' ')).output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let mut settings = "listen_addresses = ''\n";
        if let Some((_, certificate, key)) = tls {
            for (name, content) in [("data/server.crt", certificate), ("data/server.key", key)] {
                fs::write(server.folder.join(name), content).unwrap();
                server.set_mode(name, 0o600);
            }
            settings = "listen_addresses = '127.0.0.1'\nssl = on\n";
        }
        fs::write(server.folder.join("data/postgresql.auto.conf"), settings).unwrap();
        server.restart();
        server
    }

    fn set_mode(&self, name: &str, mode: u32) {
        fs::set_permissions(self.folder.join(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    fn program(&self, name: &str) -> Command {
        let program = programs::installed("postgres", &format!("bin/{name}"));
        let mut command = Command::new(&program);
        if self.is_root {
            // PostgreSQL rejects root, and another real user cannot read a clone in root's home.
            command = programs::command("unshare");
            command.args(["--map-user=65534", "--map-group=65534"]).arg(program);
        }
        command.current_dir(&self.folder).env_clear().env("PGPORT", self.port.to_string());
        command
    }

    /// Kills a running server and its children with SIGKILL. Then starts the server, and waits.
    pub(crate) fn restart(&mut self) {
        if let Some(server) = &self.process {
            let id = server.id();
            let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children"));
            self.stop(&format!("-KILL {}", children.unwrap_or_default()));
        }
        let began = Instant::now();
        while let Err(error) = self.query("SELECT 1") {
            assert!(began.elapsed() < START_TIMEOUT, "PostgreSQL does not start: {error}");
            // A start fails until the children of the last server have ended.
            if self.process.as_mut().is_none_or(|server| server.try_wait().unwrap().is_some()) {
                let mut command = self.program("postgres");
                command.args(["-D", "data", "-k"]).arg(&self.folder).stderr(Stdio::null());
                self.process = Some(command.spawn().unwrap());
            }
            thread::sleep(Duration::from_millis(50));
        }
    }

    fn stop(&mut self, arguments: &str) {
        if let Some(mut server) = self.process.take() {
            let _ = Command::new("sh")
                .arg("-c")
                .arg(format!("kill {arguments} {}", server.id()))
                .output();
            let _ = server.wait();
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("postgres://admin@/postgres?host={}&port={}", self.folder.display(), self.port)
    }

    /// Runs statements with psql. Returns a line for each row, with `|` between the columns.
    pub(crate) fn query(&self, sql: &str) -> Result<String, String> {
        let ran = self.program("psql").args(["-XAtq", "-c", sql, &self.url()]).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
        if ran.status.success() { Ok(text(&ran.stdout)) } else { Err(text(&ran.stderr)) }
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop("-QUIT");
        let _ = fs::remove_dir_all(&self.folder);
    }
}
