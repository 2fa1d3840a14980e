"""The application of `bench deploy`. It answers with its version, and its age at the first probe."""

import os
import time
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer

VERSION = "{version}"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(answer.encode())


answer = ""
server = TCPServer(("", 8000), Handler)
server.handle_request()
with open("/proc/self/stat") as stat:
    started = int(stat.read().split()[21]) / os.sysconf("SC_CLK_TCK")
answer = f"{VERSION} {time.clock_gettime(time.CLOCK_BOOTTIME) - started}"
server.serve_forever()
