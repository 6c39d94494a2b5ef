"""Plays a provider that fails each call, so that the calls keep waiting.

Usage: busy_provider.py PORT

Prints each request with its idempotency key, as a line of JSON.
"""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        print(json.dumps({"text": f"POST {self.path} {body}", "key": self.headers["Idempotency-Key"]}), flush=True)
        self.send_error(503)


HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
