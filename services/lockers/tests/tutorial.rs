//! The code in the tutorial is the code of this service.

use std::fs;
use std::path::Path;

/// Each code block of the tutorial names its file: ```` ```rust src/reserve.rs ````.
#[test]
#[expect(clippy::disallowed_methods, reason = "a test reads the tutorial")]
fn the_tutorial_shows_this_code() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &Path| {
        fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    };
    let tutorial = read(&folder.join("../../docs/start/tutorial.md"));
    let mut count = 0;
    // Every second piece is a code block.
    for block in tutorial.split("```").skip(1).step_by(2) {
        let (info, code) = block.split_once('\n').expect("a code block has lines");
        let Some((_, file)) = info.split_once(' ') else { continue };
        assert!(read(&folder.join(file)).contains(code), "{file} does not contain:\n{code}");
        count += 1;
    }
    assert!(count >= 10, "the tutorial has only {count} code blocks with a file");
}
