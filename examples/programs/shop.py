"""A web server that registers itself with rollcall.py. Run it with `ADDRESS=127.0.0.1:9000 python3 shop.py`."""

import http.server
import logging
import os
import socket
import threading

import rollcall

ADDRESS = os.environ.get("ADDRESS", "127.0.0.1:9000")


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers every path, including /healthz, with status 200."""

    def do_GET(self) -> None:
        body = b"hello\n"
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6 if ADDRESS.startswith("[") else socket.AF_INET


def main() -> None:
    logging.basicConfig(level=logging.INFO)
    host, _, port = ADDRESS.rpartition(":")
    with Server((host.strip("[]"), int(port)), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        rollcall.run_until_signal("shop", ADDRESS, "/healthz")  # The server keeps answering until this returns.
        server.shutdown()


if __name__ == "__main__":
    main()
