//! The provider as a program of its own, for `shop serve`.

use std::net::SocketAddr;
use std::process::ExitCode;

use clap::Parser;
use provider::{Faults, Provider};

/// Runs a payment provider that moves no real money. Its records end with the process
#[derive(Parser)]
#[command(name = "shop-provider")]
struct Args {
    /// The address, such as 127.0.0.1:9000
    #[arg(long, value_name = "ADDR")]
    listen: SocketAddr,
    #[command(flatten)]
    faults: Faults,
}

fn main() -> ExitCode {
    let Args { listen, faults } = Args::parse();
    match Provider::start(listen, faults) {
        Ok((_, address)) => {
            eprintln!("Start the shop with ONEBOX_ENDPOINTS=provider=http://{address}")
        }
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    }
    loop {
        std::thread::park();
    }
}
