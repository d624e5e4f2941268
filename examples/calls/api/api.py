"""Counts visits in Redis. It uses no Redis library, so that it runs in the plain Python image."""

import os
import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def call_redis(connection: socket.socket, *words: str) -> str:
    """Send a command whose reply is one line, and return the reply's value."""
    arguments = "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)
    connection.sendall(f"*{len(words)}\r\n{arguments}".encode())
    with connection.makefile() as replies:
        reply = replies.readline().strip()
    if not reply.startswith(("+", ":")):
        raise ConnectionError(f"{words[0]} failed: {reply or 'the connection was closed'}")
    return reply[1:]


def count_visit() -> str:
    with socket.create_connection(("cache", 6379), timeout=5) as connection:
        call_redis(connection, "AUTH", os.environ["REDIS_PASSWORD"])
        return call_redis(connection, "INCR", "visits")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        try:
            body = "ok\n" if self.path == "/healthz" else f"visit {count_visit()}\n"
        except OSError as error:
            self.log_error("cannot use Redis: %s", error)
            self.send_error(503)
            return
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
