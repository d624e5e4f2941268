// Opens sessions over HTTP long polling, in which each request must reach the server that has the session. For each line
// on standard input, it prints the port of every session's server. It fails as soon as a session breaks.
const readline = require('node:readline');
const { io } = require('socket.io-client');

function fail(reason) {
  console.error(`a session broke: ${reason}`);
  process.exit(1);
}

async function main(url, count) {
  const options = { transports: ['polling'], withCredentials: true, forceNew: true, reconnection: false };
  const sessions = Array.from({ length: count }, () => io(url, options).on('connect_error', fail).on('disconnect', fail));
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const ports = await Promise.all(sessions.map((session) => session.emitWithAck(line)));
    console.log(ports.join(' '));
  }
  process.exit(0);
}

main(process.argv[2], Number(process.argv[3]));
