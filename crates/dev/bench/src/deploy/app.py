"""The application of `bench deploy`. It records when it has started, and when it has first answered."""

import os
import time
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer

VERSION = "{version}"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(VERSION.encode())


server = TCPServer(("", 8000), Handler)
server.handle_request()
with open("/proc/self/stat") as stat:
    started = int(stat.read().split()[21]) / os.sysconf("SC_CLK_TCK")
with open(f"/answers/{VERSION}", "a") as answers:
    answers.write(f"{time.time()} {time.clock_gettime(time.CLOCK_BOOTTIME) - started}\n")
server.serve_forever()
