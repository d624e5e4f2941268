// Serves requests, and registers with the package consul.
const http = require("node:http");
const Consul = require("consul");

const [consul, name, port, answer] = process.argv.slice(2);
const id = `${name}-${port}`;
const [host, consulPort] = consul.split(":");
const agent = new Consul({ host, port: Number(consulPort) }).agent;

http.createServer((_, response) => response.end(answer)).listen(Number(port), "127.0.0.1", async () => {
  await agent.service.register({ name, id, port: Number(port), tags: ["v1"], check: { ttl: "8s" } });
  const pass = () => agent.check.pass(`service:${id}`);
  await pass();
  const beat = setInterval(pass, 1000);
  process.on("SIGTERM", async () => {
    clearInterval(beat);
    await agent.service.deregister(id);
    process.exit();
  });
});
