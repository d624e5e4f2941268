// A web server that registers itself with rollcall.js. Run it with `ADDRESS=127.0.0.1:9000 node shop.js`.
"use strict";

const http = require("node:http");
const rollcall = require("./rollcall.js");

const address = process.env.ADDRESS ?? "127.0.0.1:9000";
const colon = address.lastIndexOf(":");
const host = address.slice(0, colon).replace(/^\[|\]$/g, ""); // An IPv6 address is written in brackets.
const port = Number(address.slice(colon + 1));

// The server answers every path, including /healthz, with status 200.
const server = http.createServer((_request, response) => response.end("hello\n"));
server.listen(port, host, () => rollcall.start("shop", address, "/healthz"));

for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, async () => {
    await rollcall.stop(); // The server keeps answering until this resolves.
    server.close();
    server.closeAllConnections();
  });
}
