//! Three nodes with an archive, each of which can run another build.

use std::process::Command;

use onebox_harness::http::{Reply, Request};
use serde_json::{Value, json};
use test_harness::{Cluster, Failure, TestFolder, await_condition, command_of, try_run};

pub(crate) fn binary(build: &str) -> Command {
    command_of(&[], env!("CARGO_BIN_EXE_notes"), &[("NOTES_BUILD", build)])
}

pub(crate) fn sql(query: &str) -> Request {
    Request::post("/onebox/v1/admin/sql", &json!({ "query": query }))
}

pub(crate) struct Nodes(pub(crate) Cluster);

impl Nodes {
    pub(crate) fn start(test: &str, build: &str, partitions: &str) -> Nodes {
        let folder = TestFolder::new(test);
        std::fs::create_dir(folder.join("archive")).unwrap();
        let archive = folder.url("archive");
        let settings = [
            ("ONEBOX_PARTITIONS", partitions),
            ("ONEBOX_ARCHIVE", &archive),
            ("ONEBOX_ARCHIVE_INTERVAL_MS", "200"),
        ];
        Nodes(
            Cluster::new(&folder, binary(build))
                .with_settings(&settings)
                .with_reserved_ports()
                .start(),
        )
    }

    pub(crate) fn run(&self, build: &str, words: &str) -> Result<String, Failure> {
        let at = self.0.servers().next().unwrap().url();
        test_harness::with_consent(words, |words| {
            try_run(binary(build).args(words.split(' ')).args(["--at", &at]))
        })
    }

    #[track_caller]
    pub(crate) fn check_refused(&self, build: &str, words: &str, expected: &str) {
        let failure = self.run(build, words).unwrap_err();
        assert!(failure.contains(expected), "{failure:?}");
    }

    pub(crate) fn restart(&mut self, node: usize, build: &str) {
        self.0.take(node).stop();
        self.0.start_node_with(node, binary(build));
        self.0.await_all_ready();
    }

    /// Restarts all nodes, and waits for the end of the deployment.
    pub(crate) fn roll(&mut self, build: &str) {
        (0..3).for_each(|node| self.restart(node, build));
        self.await_end(build);
    }

    pub(crate) fn await_end(&self, build: &str) {
        await_condition("the deployment ends", || {
            self.run(build, "migrate status").is_ok_and(|it| !it.contains("deployment"))
        });
    }

    pub(crate) fn lead(&self, node: usize) {
        await_condition("the node leads", || {
            self.0.admin(&["transfer", &self.0.name(node)]).is_ok() && self.0.leading() == node
        });
    }

    pub(crate) fn write(&self, node: usize, request: &Value) -> Reply {
        self.0.server(node).connect().request(&Request::post("/write", request))
    }

    pub(crate) fn rows(&self, node: usize, query: &str) -> String {
        self.0.server(node).connect().succeed(&sql(query))["rows"].to_string().replace('"', "")
    }
}
