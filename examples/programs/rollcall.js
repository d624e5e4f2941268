// Registers this process with rollcall over HTTP. Copy this file into your application. It needs Node.js 18 or later.
//
// Call start() once the application listens, and stop() before it closes its port. Several processes may register the
// same address, as during a pm2 reload: stop() then leaves the endpoint in service for the others.
//
// Environment variables:
//   EDS    URLs of EDS servers or of the local agent, separated by commas (default http://127.0.0.1:8080)
//   TOKEN  a registrar's token, if the EDS server requires one
"use strict";

const { randomUUID } = require("node:crypto");
const http = require("node:http");
const https = require("node:https");
const { setTimeout: sleep } = require("node:timers/promises");

// The server sends a line at least every 15 seconds, so a longer silence means that it is unreachable.
const TIMEOUT_MS = 20_000;

/** @typedef {{served: boolean, cause?: string, servers: string[], again_in_s: number}} Status */

/** One endpoint of a service, which stays registered until stop() is called. */
class Registration {
  #givenServers = (process.env.EDS ?? "http://127.0.0.1:8080").split(",");
  #servers = this.#givenServers;
  #retrySeconds = 1;
  #stopped = false;
  #abort = new AbortController();
  #path;
  #body;

  /**
   * @param {string} service
   * @param {string} address
   * @param {string} health
   */
  constructor(service, address, health) {
    this.#path = `/register/${encodeURIComponent(service)}/${encodeURIComponent(address)}`;
    // The instance is new at each start, so a renewal that is still in flight cannot undo the deregistration, and the
    // deregistration does not affect another process at the same address.
    this.#body = JSON.stringify({ health, instance: randomUUID() });
  }

  /** @returns {Promise<void>} Resolves after stop(), and never rejects. */
  async keepRegistered() {
    while (!this.#stopped) {
      for (const server of this.#servers) {
        try {
          await this.#hold(server);
          break;
        } catch (error) {
          if (this.#stopped) return;
          console.warn(`rollcall: cannot register at ${server}: ${error}`);
        }
      }
      await sleep(1000 * this.#retrySeconds, undefined, { ref: false });
    }
  }

  /** @returns {Promise<boolean>} */
  async stop() {
    this.#stopped = true;
    try {
      for (const server of this.#servers) {
        try {
          return await this.#deregister(server);
        } catch (error) {
          console.warn(`rollcall: cannot deregister at ${server}: ${error}`);
        }
      }
      return false;
    } finally {
      this.#abort.abort(); // An open request would keep the process alive.
    }
  }

  /**
   * Registers the endpoint and keeps the request open, so that the server notices a crash at once.
   * @param {string} server
   */
  async #hold(server) {
    const response = await this.#request(server, "PUT", "hold=true");
    for await (const line of readLines(response)) {
      if (this.#stopped || line === "") continue; // An empty line is a heartbeat.
      /** @type {Status} */
      const status = JSON.parse(line);
      // Stay with this URL until it fails, because a reverse proxy decides whom the requests come from.
      const others = status.servers.map((address) => `${new URL(server).protocol}//${address}`);
      this.#servers = [...new Set([server, ...this.#givenServers, ...others])];
      this.#retrySeconds = status.again_in_s;
      console.log(status.served ? "rollcall: in service" : `rollcall: not in service: ${status.cause}`);
    }
  }

  /**
   * @param {string} server
   * @returns {Promise<boolean>}
   */
  async #deregister(server) {
    const response = await this.#request(server, "DELETE", "wait=acked");
    /** @type {{acked: boolean, behind?: string}} */
    const answer = JSON.parse(await readText(response));
    if (answer.acked) {
      console.log("rollcall: deregistered, no requests in flight");
    } else {
      console.warn(`rollcall: deregistered, but requests may still be in flight: ${answer.behind}`);
    }
    return answer.acked;
  }

  /**
   * Sends a request, and throws an error with the server's explanation unless the status is 200.
   * @param {string} server
   * @param {string} method
   * @param {string} query
   * @returns {Promise<http.IncomingMessage>}
   */
  async #request(server, method, query) {
    const url = `${server}${this.#path}?${query}`;
    const headers = {
      "content-length": Buffer.byteLength(this.#body), // Node.js does not set it for DELETE.
      ...(process.env.TOKEN ? { authorization: `Bearer ${process.env.TOKEN}` } : {}),
    };
    const options = { method, headers, agent: false, timeout: TIMEOUT_MS, signal: this.#abort.signal };
    /** @type {http.IncomingMessage} */
    const response = await new Promise((resolve, reject) => {
      const request = (url.startsWith("https:") ? https : http).request(url, options, resolve);
      request.on("timeout", () => request.destroy(new Error("timed out")));
      request.on("error", reject);
      request.end(this.#body);
    });
    response.setEncoding("utf8");
    if (response.statusCode !== 200) {
      throw new Error(`status ${response.statusCode}: ${await readText(response)}`);
    }
    return response;
  }
}

/**
 * @param {AsyncIterable<string>} stream
 * @returns {AsyncGenerator<string>}
 */
async function* readLines(stream) {
  let rest = "";
  for await (const chunk of stream) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
  yield rest;
}

/**
 * @param {AsyncIterable<string>} stream
 * @returns {Promise<string>}
 */
async function readText(stream) {
  let text = "";
  for await (const chunk of stream) text += chunk;
  return text.trim();
}

/** @type {Registration | undefined} */
let current;

/**
 * Registers an endpoint and returns at once. Failures are logged and retried.
 * @param {string} service
 * @param {string} address For example "10.0.0.7:9000" or "[2001:db8::7]:9000".
 * @param {string} health The endpoint gets traffic once a GET of this path succeeds.
 * @returns {void}
 */
function start(service, address, health) {
  if (current) throw new Error("already registered: call stop() first");
  current = new Registration(service, address, health);
  void current.keepRegistered();
}

/**
 * Deregisters and waits for requests in flight.
 * @returns {Promise<boolean>} Whether rollcall confirmed that they have finished.
 */
async function stop() {
  const registration = current;
  current = undefined;
  return registration ? registration.stop() : false;
}

module.exports = { start, stop };
