// A Socket.IO server that answers each "where" event with its port.
const http = require('node:http');
const { Server } = require('socket.io');

const port = Number(process.argv[2]);
const server = http.createServer((request, response) => response.end(String(port)));
new Server(server).on('connection', (socket) => socket.on('where', (answer) => answer(port)));
server.listen(port, '127.0.0.1');
