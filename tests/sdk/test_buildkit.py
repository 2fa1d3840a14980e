"""`Control.Solve` with a frontend, as buildctl sends it. One call needs so little of HTTP/2 that it is written here."""

import functools
import http.server
import os
import socket
import tempfile
import threading
from pathlib import Path

from lab import IMAGE, TestCase, manager

DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4


def prefixed(value: bytes) -> bytes:
    """Prepends the length, which HPACK and Protocol Buffers encode alike if it is small."""
    assert len(value) < 127
    return bytes([len(value)]) + value


def field(number: int, *parts: bytes) -> bytes:
    return bytes([number << 3 | 2]) + prefixed(b"".join(parts))


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def call(path: bytes, message: bytes) -> bytes:
    """Returns the encoded response, or nothing after an error."""
    headers = {b":method": b"POST", b":scheme": b"http", b":path": path, b"content-type": b"application/grpc"}
    block = b"".join(b"\0" + prefixed(name) + prefixed(value) for name, value in headers.items())
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answers:
        connection.settimeout(60)
        connection.connect(os.environ["DOCKER_HOST"].removeprefix("unix://"))
        connection.sendall(b"POST /grpc HTTP/1.1\r\nHost:\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n")
        while answers.readline().strip():
            pass
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b""))
        connection.sendall(frame(HEADERS, END_HEADERS, 1, block))
        connection.sendall(frame(DATA, END_STREAM, 1, len(message).to_bytes(5, "big") + message))
        while True:
            head = answers.read(9)
            payload = answers.read(int.from_bytes(head[:3], "big"))
            if head[3] == DATA:
                return payload
            if head[3] == HEADERS and head[4] & END_STREAM:
                return b""


class BuildKit(TestCase):
    def test_solve_runs_the_frontend_that_it_names(self) -> None:
        directory = self.enterContext(tempfile.TemporaryDirectory())
        Path(directory, "Dockerfile").write_text(f"FROM {IMAGE}\nLABEL a=b\n")
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=directory)
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        context = field(7, field(1, b"context"), field(2, b"http://127.0.0.1:%d/Dockerfile" % server.server_port))
        exporter = field(13, field(1, b"image"), field(2, field(1, b"name"), field(2, b"solved:1")))

        refused, built = (
            call(b"/moby.buildkit.v1.Control/Solve", field(1, frontend) + field(6, frontend) + context + exporter)
            for frontend in (b"gateway.v0", b"dockerfile.v0")
        )

        image = manager.images.get("solved:1")
        self.addCleanup(manager.images.remove, image.id)
        self.assertEqual((refused, image.labels), (b"", {"a": "b"}))
        self.assertIn(image.id.encode(), built)

    def test_builds_run_on_the_manager_without_a_builder_node(self) -> None:
        response = manager.api.get(f"{manager.api.base_url}/drover/builder", headers={"X-Drover-Stack": "shop"})

        self.assertEqual(response.json(), {"NodeID": "", "NodeName": "", "Restricted": False})
