"""Parses an OTLP/JSON request with the official messages, which reject unknown fields."""

import base64
import json
import sys

from google.protobuf.json_format import ParseDict
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest


def convert_ids(fields):
    """OTLP writes ids in hexadecimal digits, and the JSON of protobuf in base64."""
    for name in fields.keys() & {"traceId", "spanId", "parentSpanId"}:
        fields[name] = base64.b64encode(bytes.fromhex(fields[name])).decode()
    return fields


request = ParseDict(json.loads(sys.argv[1], object_hook=convert_ids), ExportTraceServiceRequest())
call, *phases = request.resource_spans[0].scope_spans[0].spans
assert call.kind == call.SPAN_KIND_SERVER
assert (len(call.trace_id), len(call.span_id)) == (16, 8)
assert len({span.span_id for span in [call, *phases]}) == len(phases) + 1
end = call.start_time_unix_nano
for phase in phases:
    assert (phase.trace_id, phase.parent_span_id) == (call.trace_id, call.span_id)
    assert phase.start_time_unix_nano == end
    end = phase.end_time_unix_nano
assert end == call.end_time_unix_nano
