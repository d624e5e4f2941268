# Serves requests, and registers with py-consul.
import http.server
import signal
import sys
import threading

import consul

host, service, port, answer = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
name = f"{service}-{port}"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *args):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()

ending = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: ending.set())
address, _, consul_port = host.partition(":")
agent = consul.Consul(host=address, port=int(consul_port)).agent
agent.service.register(service, service_id=name, port=port, tags=["v1"], check=consul.Check.ttl("8s"))
while not ending.is_set():
    agent.check.ttl_pass("service:" + name)
    ending.wait(1)
agent.service.deregister(name)
