"""Writes the list of everything that a release can read in logs, rows, backups and archives.

Usage: list_stored.py COMMIT CHECKOUT

PLACES follows FORMAT.md of the release. The fields of the messages come from its source.
"""

import re
import sys
from pathlib import Path

PLACES = """
backup - BackupRecord
entry 0 Entry
entry 2 bytes
object timelines Descriptor
object entries StoredChunk
object rows SnapshotChunk
object checkpoints Manifest
object compacted StreamPart
object streams StreamManifest
object cuts Cut
object samples SampleBatch
object joined StoredChunk
object pruned PruneMark
object successors 0
envelope - Envelope
"""
# The request of each kind of record, the value of each row in table 0, and the events from 2^27 on.
# A number is a length in bytes.
NUMBERED = {
    "record": """0:bytes 1:bytes 2:0 3:0 4:0 5:4 6:bytes 7:12 8:0 9:0 10:ApiKey 11:bytes 12:FillStep
        13:RowChanges 14:bytes 15:0 16:12 17:Quota 18:RemovalChange 19:RemovedRange 20:RowChanges
        21:Batch 22:Step 23:FunctionCommand 24:4 25:0 26:ForgetImport 27:AdoptedRow 28:Growth
        29:ForgetErased 30:BegunArchive 31:Recovered 32:Unconfirmed 33:SkippedIds 34:Roster
        35:NoteImport 36:PersonErased 37:UnlistedKeys 38:Sealing 45:Repair 46:RandomKey 47:0
        48:CopyMark 49:KeyringSummary 50:GivenUp""",
    "row": """0:8 1:64 2:bytes 3:bytes 4:0 5:Timer 6:bytes 7:bytes 8:Outbox 9:OutboxCount 10:MessageSent
        11:Receipt 12:Inbox 13:Source 14:Subscription 15:ParkedEvent 16:8 17:32 18:0 19:0 20:0 21:8
        22:4 23:8 24:8 25:0 26:ApiKey 27:8 28:0 29:8 30:12 31:0 32:Quota 33:bytes 36:0 37:1 38:ErasedName
        39:0 40:Move 41:Move 42:Residence 43:bytes 44:bytes 45:8 50:TenantProgress 51:0
        52:PartitionProgress 53:Registry 54:bytes 55:32 56:4 57:Import 58:bytes 59:8 60:Run
        61:JournalEntry 62:OpenRun 63:CallQueue 64:EndpointCalled 65:DueCall 68:OpenValue 70:Consumer
        71:ParkedRecord 72:SeriesMark 73:Growth 74:Serving 75:NewData 76:BegunArchive 77:Recovered
        78:Unconfirmed 79:SkippedIds 80:Roster 81:Epoch 82:bytes 83:NewImports 84:8 85:8 86:Sealing 87:0
        88:8 95:Repair 96:Repair 97:32 98:SealingProgress 99:Description 100:0 101:KeyringSummary 102:bytes
        103:8 104:Login 105:0 106:8""",
    "event": """1:TimerSet 2:TimerCancelled 3:TimerFired 4:TimerFailed 5:TimerRetried 6:ScriptInstalled
        10:MessageSent 11:DeliveryRefused 12:CanvasWritten 13:CanvasWiped 14:CanvasProtected
        15:WorkflowAdvanced 16:WorkflowExpired 17:EndpointCalled 18:PersonErased 19:LoginIssued
        20:LoginEnded""",
}
# The release encodes these messages by hand, or declares their fields as bytes.
BY_HAND = {
    "Entry": """1:time:fixed64 2:format:3|4|5|6 3:service_version:varint 4:seed:fixed64 5:session_idle:varint
        6:idempotency:varint 7:chain_before:bytes 8:rows_hash:bytes 9:methods:bytes 10:records:Record""",
    "Record": """1:tenant:varint 2:session:varint 3:sequence:varint 4:acknowledged_below:varint
        5:caller:bytes 6:kind:varint 7:method:varint 8:request_bytes:varint 9:response_bytes:varint
        10:event_bytes:varint 11:event_count:varint 12:first_event:varint 13:rows_hash:bytes
        14:private:Private""",
    "Private": """1:request:bytes 2:events:Event 3:response:bytes 4:idempotency_key:bytes
        5:fingerprint:bytes 6:hash_key:bytes 7:inputs:ExecutionInputs 8:roles:Roles 9:rows:LoggedRows""",
    "LoggedRows": "1:key:bytes 2:value:bytes 3:deleted:bytes 4:patch:bytes",
    "ExecutionInputs": "1:build:fixed64 2:seed:fixed64 3:tenant_name:bytes 4:committed:varint",
    "Event": "1:id:varint 2:data:bytes",
    "Roles": "1:names:bytes 2:has_all:varint",
    "BackupRecord": "1:header:Header 2:rows:SnapshotChunk 3:entries:EntriesChunk 4:later:LaterEntries",
    "ErasedName": "1:began_at:fixed64 2:ids:bytes 6:partitions:varint",
    "StreamPart": "1:sections:StreamBatch",
}

crates = Path(sys.argv[2]) / "crates"
files = [*(crates / "onebox-service/src").rglob("*.rs"), *(crates / "onebox-replica/src").rglob("*.rs"),
         *crates.glob("onebox-copies/src/**/*.rs"), *crates.glob("*/src/**/backup/file.rs")]
# The body of each type that prost encodes, by name and file.
bodies: dict[str, dict[Path, str]] = {}
for file in (it for it in files if not it.name.endswith("_tests.rs")):
    text = file.read_text().split("#[cfg(test)]\nmod tests")[0]
    if file == crates / "onebox-service/src/platform/journal.rs":
        # The log has another message with this name.
        text = re.sub(r"\bEntry\b", "JournalEntry", text)
    if file == crates / "onebox-service/src/author/personal/envelope.rs":
        # A backup has another message with this name.
        text = re.sub(r"\bHeader\b", "Envelope", text)
    if file == crates / "onebox-service/src/platform/login.rs":
        text = re.sub(r"\bStored\b", "Login", text)
    derive = r"#\[derive\([^\]]*\b(?:Message|Oneof|Enumeration)\b[^\]]*\]\n(?:#[^\n]*\n)*"
    for name, body in re.findall(derive + r"(?:pub\S* )?(?:struct|enum) (\w+)(?:<[^\n]*>)? \{\n(.*?)\n\}", text, re.DOTALL):
        bodies.setdefault(name, {})[file] = re.sub(r"^ *///.*\n", "", body + "\n", flags=re.MULTILINE)


def find(name: str, near: Path | None) -> tuple[Path, str]:
    found = bodies[name]
    near = crates / "onebox-service/src/runtime/migration/step.rs" if name == "Step" else near
    assert near in found or len(found) == 1, (name, list(found))
    file = near if near in found else next(iter(found))
    return file, found[file]


def fields(name: str, near: Path | None) -> list[tuple[str, str, str, Path | None]]:
    if name in BY_HAND:
        return [(*field.split(":"), None) for field in BY_HAND[name].split()]
    file, body = find(name, near)
    result = []
    for options, field, type in re.findall(r"#\[prost\((.*)\)\]\n +(?:pub\S* )?(\w+)[:(] ?(.*)", body):
        kind, argument = re.match(r'(\w+)(?: = "(.*?)")?', options).groups()
        if kind == "oneof":
            result += fields(argument, file)
            continue
        if kind == "message":
            # The parameter of a message selects only the Rust type of its bytes.
            wire = re.findall(r"\w+", re.sub(r"<(Sealed|P)>", "", type))[-1]
        elif kind == "enumeration":
            wire = "|".join(re.findall(r"= (\d+),", find(argument, file)[1]))
        elif kind in ("bytes", "string", "btree_map") or "repeated" in options:
            wire = "bytes"
        else:
            wire = kind if kind.startswith("fixed") else "varint"
        result.append((re.search(r'tag = "(\d+)"', options)[1], field.lower(), wire, file))
    return result


lines = PLACES.split("\n")[1:-1]
lines += [f"{place} {it.replace(':', ' ')}" for place, text in NUMBERED.items() for it in text.split()]
pending, listed = [(line.split()[-1], None) for line in lines], set()
for name, near in pending:
    if name[0].isupper() and name not in listed:
        listed.add(name)
        for tag, field, wire, file in fields(name, near):
            lines.append(f"{name} {tag} {wire} {field}")
            pending.append((wire, file))
head = ["# PLACE KEY CONTENT: a message, bytes, or their length",
        "# MESSAGE FIELD CONTENT NAME: a message, a wire type, or the valid numbers"]
(Path(__file__).resolve().parent.parent / sys.argv[1] / "frozen/lists/stored.txt").write_text("\n".join(head + lines) + "\n")
