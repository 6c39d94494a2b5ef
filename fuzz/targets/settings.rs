//! Environment variables, one on each line. The first byte of a line selects the setting.

#![no_main]

use libfuzzer_sys::fuzz_target;
use onebox_node::{SETTINGS, Settings};

fuzz_target!(|data: &[u8]| {
    let variables = data.split(|byte| *byte == b'\n').take(4).filter_map(|line| {
        let (setting, value) = line.split_first()?;
        let name = SETTINGS[usize::from(*setting) % SETTINGS.len()].name;
        let name = format!("ONEBOX_{}", name.replace('.', "_").to_uppercase());
        Some((name, String::from_utf8_lossy(value).into_owned()))
    });
    if let Ok(settings) = Settings::read(None, variables)
        && settings.check().is_ok()
    {
        assert_eq!(settings.gateway.check(), Ok(()), "the router panics otherwise");
    }
});
