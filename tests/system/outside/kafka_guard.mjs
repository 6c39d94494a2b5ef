// Adds TLS with client certificates, and SASL/PLAIN, to a mock broker that has neither.
// Arguments: the port of the broker, and the folder with the PEM files. Ends with its input.

import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { createServer } from "node:tls";

const [brokerPort, folder] = process.argv.slice(2);
const [SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE] = [17, 18, 36];
const [UNSUPPORTED_VERSION, AUTHENTICATION_FAILED] = [35, 58];

/** @type {(...values: number[]) => Buffer} */
const shorts = (...values) => Buffer.from(values.flatMap(it => [it >> 8 & 255, it & 255]));
/** @type {(text: string) => Buffer} */
const string = text => Buffer.concat([shorts(text.length), Buffer.from(text)]);
/** @type {(port: number) => Buffer} */
const address = port => Buffer.concat([Buffer.from("127.0.0.1"), shorts(0, port)]);

/** @type {(socket: import("node:net").Socket, ...parts: Buffer[]) => void} */
function send(socket, ...parts) {
  const frame = Buffer.concat(parts);
  socket.write(Buffer.concat([shorts(frame.length >> 16, frame.length), frame]));
}

/** @type {(socket: import("node:net").Socket, handle: (frame: Buffer) => void) => void} */
function receive(socket, handle) {
  let rest = Buffer.alloc(0);
  socket.on("error", () => {}).on("data", data => {
    rest = Buffer.concat([rest, data]);
    while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE(0)) {
      const end = 4 + rest.readInt32BE(0);
      handle(rest.subarray(4, end));
      rest = rest.subarray(end);
    }
  });
}

const [cert, key, ca] =
  ["broker.pem", "broker.key", "client.pem"].map(name => readFileSync(`${folder}/${name}`));
const server = createServer({ cert, key, ca, requestCert: true }, client => {
  const broker = connect(Number(brokerPort), "127.0.0.1");
  let isAuthenticated = false;
  client.on("close", () => broker.destroy());
  receive(client, frame => {
    const [api, id] = [frame.readInt16BE(0), frame.subarray(4, 8)];
    if (api === API_VERSIONS && frame.readInt16BE(2) > 0) {
      send(client, id, shorts(UNSUPPORTED_VERSION, 0, 1, API_VERSIONS, 0, 0));
    } else if (api === SASL_HANDSHAKE) {
      send(client, id, shorts(0, 0, 1), string("PLAIN"));
    } else if (api === SASL_AUTHENTICATE) {
      isAuthenticated = frame.toString().endsWith("\0payments\0sesame");
      const code = isAuthenticated ? 0 : AUTHENTICATION_FAILED;
      send(client, id, shorts(code), string(code ? "wrong password" : ""), shorts(0, 0));
    } else if (isAuthenticated || api === API_VERSIONS) {
      send(broker, frame);
    } else {
      client.destroy();
    }
  });
  receive(broker, frame => {
    if (!isAuthenticated) {
      // This is the list of versions, which must offer SASL.
      frame.writeInt32BE(frame.readInt32BE(6) + 2, 6);
      return send(client, frame, shorts(SASL_HANDSHAKE, 0, 1, SASL_AUTHENTICATE, 0, 0));
    }
    // Clients continue at the address in the metadata.
    const at = frame.indexOf(address(Number(brokerPort)));
    if (at >= 0) address(server.address().port).copy(frame, at);
    send(client, frame);
  });
});
server.listen(0, "127.0.0.1", () => console.error(`listens at 127.0.0.1:${server.address().port}`));
process.stdin.on("end", () => process.exit()).resume();
