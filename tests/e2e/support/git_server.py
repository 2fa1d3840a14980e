"""Serves a directory on 127.0.0.1:8000, also as a proxy: repositories with git's own backend, and files.

Every request needs the token s3cret.
"""

import base64
import http.server
import os
import subprocess
import sys
import urllib.parse

ACCEPTED = ["Bearer s3cret", "Basic " + base64.b64encode(b"x-access-token:s3cret").decode()]


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        if self.headers["Authorization"] not in ACCEPTED:
            self.wfile.write(b'HTTP/1.0 401 Unauthorized\r\nWWW-Authenticate: Basic realm="git"\r\n\r\n')
        elif ".git/" in url.path:
            self.run_backend(url)
        else:
            super().do_GET()

    do_POST = do_GET

    def run_backend(self, url):
        variables = {
            "GIT_PROJECT_ROOT": os.getcwd(),
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": self.headers.get("Git-Protocol", ""),
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
            "REQUEST_METHOD": self.command,
            "PATH_INFO": url.path,
            "QUERY_STRING": url.query,
        }
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        backend = subprocess.run(["git", "http-backend"], input=body, env=os.environ | variables, capture_output=True)
        self.wfile.write(b"HTTP/1.0 200 OK\r\n" + backend.stdout)


os.chdir(sys.argv[1])
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
