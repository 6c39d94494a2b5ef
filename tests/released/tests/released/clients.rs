//! Runs a frozen program with a client package of the release, and then with one of this build.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::machine::{Machine, eventually, output_of};
use crate::outside_programs::installed;
use crate::release::{Release, tests_since};

tests_since! { f01e182c:
    #[ignore = "needs node, React and tsc; run tests/all"]
    the_npm_package_and_its_program_work,
    #[ignore = "needs python3, pip and httpx; run tests/all"]
    the_python_package_and_its_program_work,
}

fn the_npm_package_and_its_program_work(release: Release) {
    let machine = Machine::without_keyring(release);
    machine.copy_frozen("clients/program.mjs", "program.mjs");
    let modules = installed("clients", "node_modules");
    fs::create_dir(machine.path("node_modules")).expect("the folder is writable");
    for name in ["react", "react-dom", "@types"] {
        symlink(modules.join(name), machine.path("node_modules").join(name)).expect("it is new");
    }
    check_packages(&machine, "npm", "node_modules/rental-client", |arguments| {
        let flags = "--strict --allowJs --noEmit --skipLibCheck --module nodenext --types node";
        let mut tsc = Command::new(modules.join(".bin/tsc"));
        run(&machine, tsc.args(flags.split(' ')).arg("program.mjs"))?;
        run(&machine, Command::new("node").arg("program.mjs").args(arguments))
    });
}

fn the_python_package_and_its_program_work(release: Release) {
    let machine = Machine::without_keyring(release);
    machine.copy_frozen("clients/program.py", "program.py");
    let tools = installed("clients", "");
    let python = || Command::new(tools.join("bin/python"));
    check_packages(&machine, "pip", "package", |arguments @ [_, tenant, _]| {
        let line = format!("-m pip install ./package --no-index --no-compile --target {tenant}");
        let wheels = tools.join("wheels");
        run(&machine, python().args(line.split(' ')).arg("--find-links").arg(wheels))?;
        run(&machine, python().env("PYTHONPATH", tenant).arg("program.py").args(arguments))
    });
}

/// Puts each package into `folder`. `check` receives the arguments of the program.
fn check_packages(
    machine: &Machine,
    kind: &str,
    folder: &str,
    check: impl Fn([&str; 3]) -> Result<String, String>,
) {
    let node = machine.serve("serve");
    let key = machine.run("keys create ann --role events --at data");
    let key = key.trim();
    let ann = node.client().with("Authorization", &format!("Bearer {key}"));
    eventually(|| ann.try_get("/onebox/v1/events"));
    let check = |tenant| {
        node.client().call("POST /onebox/v1/tenants", &format!(r#"{{"name": "{tenant}"}}"#));
        check([&format!("http://{}", node.client().address), tenant, key])
            .unwrap_or_else(|error| panic!("the {tenant} package fails:\n{error}"));
    };
    machine.copy_frozen(&format!("clients/{kind}"), folder);
    check("released");
    fs::remove_dir_all(machine.path(folder)).expect("the package exists");
    machine.run(&format!("client {kind} --out {folder}"));
    check("regenerated");
}

fn run(machine: &Machine, command: &mut Command) -> Result<String, String> {
    output_of(command.current_dir(machine.path("")))
        .map_err(|error| format!("{command:?}: {error}"))
}
