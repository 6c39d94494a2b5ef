// An OpenID Connect provider. Prints its address, and ends with its standard input.
// /test/down and /test/up stop and resume discovery, and /test/rotate replaces the key.
import { generateKeyPairSync } from "node:crypto";
import http from "node:http";
import Provider from "oidc-provider";

function withNewKey(issuer) {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  return new Provider(issuer, {
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    clients: [
      {
        client_id: "shop",
        client_secret: "secret",
        grant_types: ["client_credentials"],
        redirect_uris: [],
        response_types: [],
      },
      {
        client_id: "console",
        token_endpoint_auth_method: "none",
        // A native client may use any port on loopback.
        application_type: "native",
        redirect_uris: ["http://127.0.0.1/console"],
      },
    ],
    clientBasedCORS: () => true,
    pkce: { required: () => true },
    extraTokenClaims: () => ({ tenant: "*", roles: ["admin"] }),
    features: {
      clientCredentials: { enabled: true },
      resourceIndicators: {
        enabled: true,
        defaultResource: () => "urn:inventory",
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({
          scope: "",
          audience: "inventory",
          accessTokenFormat: "jwt",
        }),
      },
    },
  }).callback();
}

// The test reads only the first line of the output.
console.info = () => {};
const server = http.createServer();
server.listen(0, "127.0.0.1", () => {
  const issuer = `http://127.0.0.1:${server.address().port}`;
  let [provider, isDown, fetches] = [withNewKey(issuer), false, 0];
  server.on("request", (request, response) => {
    const { url, headers } = request;
    if (url === "/test/rotate") provider = withNewKey(issuer);
    if (url === "/test/down" || url === "/test/up") isDown = url === "/test/down";
    if (url.startsWith("/test/")) return response.end(String(fetches));
    if (url.startsWith("/.well-known/") && headers["user-agent"] === "onebox") {
      fetches += 1;
      if (isDown) return response.writeHead(503).end();
    }
    provider(request, response);
  });
  console.log(issuer);
});
process.stdin.on("end", () => process.exit()).resume();
