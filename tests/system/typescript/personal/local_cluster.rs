//! A cluster for trials has its own keys, and refuses those of another cluster.

use std::process::Stdio;

use onebox_harness::{Log, Process, Signal, free_addresses};

use super::{Project, check_error, run};
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_local_cluster_and_dev_leave_the_keys_and_the_archive_of_a_real_node_alone() {
    let _turn = turn();
    let project = Project::of("tests/system/typescript/dues", "local-cluster");
    project.run("keyring setup").unwrap();
    let keyring = || std::fs::read(project.path("data-keys/dues.keyring")).unwrap();
    let archive = format!("file://{}", project.path("archive").display());
    let real_keys = keyring();
    let serve = |data: &str, setting: (&str, &str)| {
        let mut serve = project.command(&[setting]);
        serve.args(["serve", "--listen", "127.0.0.1:0", "--data", data]);
        test_harness::Server::run(serve).until_ready()
    };
    let real = serve("data", ("ONEBOX_ARCHIVE", &archive));
    project.run(&format!("backup --to {archive} --at data")).unwrap();
    real.stop();

    let addresses = free_addresses(6).unwrap();
    let local = |settings: &[(&str, &str)]| {
        let mut local = project.command(settings);
        local.args(["cluster", "local", "--port", &addresses[0].port().to_string()]);
        local.args(["--peer-port", &addresses[3].port().to_string()]).stdin(Stdio::null());
        local
    };
    let keys =
        [("ONEBOX_KEYRING", "data-keys"), ("ONEBOX_MASTER_KEY", "file:data-keys/master.key")];
    check_error(run(&mut local(&keys)), "would destroy keys in data-keys");
    check_error(run(&mut local(&[("ONEBOX_ARCHIVE", &archive)])), "the store of another cluster");

    let (reader, writer) = std::io::pipe().unwrap();
    let _nodes = Process::start(local(&[]).stdout(writer), Signal::TERM).unwrap();
    let log = Log::follow(reader);
    assert!(log.await_line("Ctrl-C stops").is_some(), "{}", log.text());
    let at = format!("--at http://{}", addresses[2]);
    project.run(&format!("call Join {{\"email\":\"a@b\"}} {at}")).unwrap();
    let mut erase = project.command(&[("ONEBOX_DATA", "cluster-data/node-3")]);
    run(erase.args(format!("person erase 1 --yes {at}").split(' '))).unwrap();
    assert_eq!(keyring(), real_keys);

    // This is the node of `onebox dev`, on its own data.
    std::fs::remove_dir_all(project.path("data")).unwrap();
    std::fs::create_dir(project.path("data")).unwrap();
    project.write("data/only-dev", "");
    let dev = serve("data", ("ONEBOX_INTERPRET_FUNCTIONS", "true"));
    dev.await_line("has no keyring");
}
