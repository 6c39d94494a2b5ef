//! A log whose two segments were changed on the disk. Each four bytes of the input change one byte:
//! the segment, the offset and the value. Longer runs of random bytes would never pass a checksum.

#![no_main]

use std::sync::Arc;

use libfuzzer_sys::fuzz_target;
use onebox_service::FaultKind;
use onebox_store::log::{LogOptions, open_offline};
use onebox_store::memory::MemoryDisk;
use onebox_store::{Disk, NodeId};

const SEGMENTS: [&[u8]; 2] = [
    include_bytes!("../../crates/onebox-store/tests/golden/log-v1-1.seg"),
    include_bytes!("../../crates/onebox-store/tests/golden/log-v1-2.seg"),
];

fuzz_target!(|data: &[u8]| {
    let mut segments = SEGMENTS.map(<[u8]>::to_vec);
    for change in data.as_chunks::<4>().0 {
        let segment = &mut segments[usize::from(change[0] % 2)];
        let offset = usize::from(u16::from_le_bytes([change[1], change[2]])) % segment.len();
        segment[offset] = change[3];
    }
    let disk = MemoryDisk::new();
    for (number, segment) in (1..).zip(&segments) {
        disk.write_file(&format!("log/{number:016}.seg"), segment);
    }
    let options = LogOptions {
        segment_bytes: SEGMENTS[0].len() as u64,
        node: NodeId(0x0123_4567_89ab_cdef_0011_2233_4455_6677),
    };
    let disk: Arc<dyn Disk> = Arc::new(disk);
    if let Err(fault) = open_offline(&disk, options) {
        assert_ne!(fault.kind, FaultKind::Io, "the disk works: {fault}");
    }
});
