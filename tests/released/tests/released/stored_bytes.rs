//! Decodes the bytes of the release with this build, and encodes them again. The result must be the
//! same bytes.
//!
//! The tests that continue a fixture check the other direction, with [`crate::strict_reader`].

use std::fs;

use onebox_copies::{StreamBatch, StreamManifest};
use onebox_replica::archive::Descriptor;
use onebox_replica::entry::{Entry, EntryWriter, NewRecord};
use onebox_replica::peer::{EntriesChunk, SnapshotChunk};
use onebox_service::execute::RecordedEvents;
use onebox_store::objects;
use prost::Message;

use crate::machine::Machine;
use crate::release::{Release, tests_since};
use crate::strict_reader::{self, Fields, StrictReader};

tests_since! { e124071:
    the_entries_and_rows_of_a_backup_keep_their_encoding,
    the_objects_of_an_archive_keep_their_encoding,
    the_strict_reader_accepts_the_data_directories_of_the_release,
}

#[track_caller]
fn assert_same(what: &str, released: &[u8], encoded: &[u8]) {
    let common = released.iter().zip(encoded).take_while(|(old, new)| old == new).count();
    let [old, new] = [released, encoded].map(|bytes| &bytes[common..bytes.len().min(common + 8)]);
    assert!(
        released == encoded,
        "this build encodes {what} differently from the release: from byte {common} on, \
         {old:02x?} has become {new:02x?}"
    );
}

/// Decodes a message, and checks its encoding.
#[track_caller]
fn round_trip<M: Message + Default>(what: &str, bytes: &[u8]) -> M {
    let message = M::decode(bytes).unwrap_or_else(|error| panic!("{what} of the release: {error}"));
    assert_same(what, bytes, &message.encode_to_vec());
    message
}

fn encode_again(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (entry, mut writer) = (Entry::decode(bytes)?, EntryWriter::default());
    for record in entry.records() {
        let record = record?;
        let (private, mut events) = (record.private()?, RecordedEvents::default());
        private.events().for_each(|event| events.push_encoded(event.id, event.data.into_stored()));
        let new = NewRecord {
            kind: record.kind,
            tenant: record.tenant,
            session: record.session,
            sequence: record.sequence,
            acknowledged_below: record.acknowledged_below,
            caller: record.caller,
            method: record.method.to_owned().leak(),
            first_event: record.first_event,
            rows_hash: record.rows_hash,
            request: private.request,
            response: private.response,
            idempotency_key: private.idempotency_key,
            fingerprint: private.fingerprint,
            hash_key: private.hash_key,
            inputs: private.inputs,
            roles: &private.caller(record.caller),
        };
        writer.push(&new, &events);
    }
    Ok(writer.seal(&entry.header).0)
}

fn the_entries_and_rows_of_a_backup_keep_their_encoding(release: Release) {
    for (fixture, entries) in release.copied {
        let compared = check_backup(&Machine::new(release, "library").with_fixture(fixture));
        assert!(compared > *entries, "the backup has only {compared} entries");
    }
}

/// Returns the number of compared entries.
fn check_backup(machine: &Machine) -> usize {
    let reader = StrictReader::of(machine.release);
    reader.check_backup(&machine.path("backup"));
    let file = fs::read(machine.path("backup")).expect("the fixture has a backup");
    let mut compared = 0;
    for record in reader.backup_records(&file).expect("the backup is valid") {
        let record = Fields::decode(&record).expect("a record is a message");
        round_trip::<SnapshotChunk>("the rows of a backup", record.bytes(2));
        let chunk = round_trip::<EntriesChunk>("the entries of a backup", record.bytes(3));
        for entry in chunk.entries.iter().filter(|it| it.kind == 0 && !it.data.is_empty()) {
            let what = format!("entry {}", entry.index);
            let encoded = encode_again(&entry.data);
            let encoded = encoded.unwrap_or_else(|error| panic!("{what} of the release: {error}"));
            assert_same(&what, &entry.data, &encoded);
            compared += 1;
        }
    }
    compared
}

fn the_objects_of_an_archive_keep_their_encoding(release: Release) {
    for (fixture, _) in release.copied {
        check_archive(&Machine::new(release, "library").with_fixture(fixture));
    }
}

fn check_archive(machine: &Machine) {
    let release = machine.release;
    let reader = StrictReader::of(release);
    let archive = machine.path("archive");
    reader.check_archive(&archive);
    for name in strict_reader::object_names(&archive) {
        let bytes = fs::read(archive.join(&name)).expect("the object exists");
        let content = objects::decode(&name, &bytes).unwrap_or_else(|fault| panic!("{fault}"));
        // Another version of the compressor may find other matches, so the envelope may differ.
        let envelope = reader.object(&objects::encode(&name, &content, release.format));
        assert_eq!(envelope.as_ref(), Ok(&content), "{release} cannot read the envelope of {name}");
        let fields = Fields::decode(&content).expect("an object is a message");
        match name.split('/').nth(2) {
            None => drop(round_trip::<Descriptor>(&name, &content)),
            Some("rows") => drop(round_trip::<SnapshotChunk>(&name, &content)),
            Some("checkpoints") => drop(round_trip::<SnapshotChunk>(&name, fields.bytes(1))),
            Some("streams") => drop(round_trip::<StreamManifest>(&name, &content)),
            Some("compacted") => {
                fields.all(1).for_each(|batch| drop(round_trip::<StreamBatch>(&name, batch)));
            }
            Some(_) => {}
        }
    }
}

fn the_strict_reader_accepts_the_data_directories_of_the_release(release: Release) {
    for (fixture, folder) in release.directories {
        StrictReader::of(release)
            .check_folder(&Machine::new(release, "library").with_fixture(fixture).path(folder));
    }
}
