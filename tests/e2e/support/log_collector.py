"""A collector for the Forward protocol of Fluentd and for GELF, which writes each message as a line of JSON.

Usage: log_collector.py OUTPUT. It listens on the default ports of both, on the loopback address.
"""

import gzip
import json
import socketserver
import struct
import sys
import threading
import zlib

import msgpack

output = open(sys.argv[1], "ab", buffering=0)
chunks = {}


def record(message):
    output.write(json.dumps(message).encode() + b"\n")


def event_time(code, data):
    assert code == 0
    seconds, nanoseconds = struct.unpack(">II", data)
    return seconds + nanoseconds / 1e9


class Forward(socketserver.BaseRequestHandler):
    def handle(self):
        unpacker = msgpack.Unpacker(ext_hook=event_time)
        while data := self.request.recv(65536):
            unpacker.feed(data)
            for tag, time, fields, options in unpacker:
                record({"tag": tag, "time": time, **fields})
                if "chunk" in options:
                    self.request.sendall(msgpack.packb({"ack": options["chunk"]}))


class GelfStream(socketserver.BaseRequestHandler):
    def handle(self):
        rest = b""
        while data := self.request.recv(65536):
            *messages, rest = (rest + data).split(b"\0")
            for message in messages:
                record(json.loads(message))


class GelfDatagram(socketserver.BaseRequestHandler):
    def handle(self):
        data = self.request[0]
        if data.startswith(b"\x1e\x0f"):
            parts = chunks.setdefault(data[2:10], {})
            parts[data[10]] = data[12:]
            if len(parts) < data[11]:
                return
            data = b"".join(part for _, part in sorted(parts.items()))
        decompress = {0x1F: gzip.decompress, 0x78: zlib.decompress}.get(data[0], bytes)
        record(json.loads(decompress(data)))


socketserver.TCPServer.allow_reuse_address = True
for server in [
    socketserver.UDPServer(("127.0.0.1", 12201), GelfDatagram),
    socketserver.ThreadingTCPServer(("127.0.0.1", 12201), GelfStream),
    socketserver.ThreadingTCPServer(("127.0.0.1", 24224), Forward),
]:
    threading.Thread(target=server.serve_forever).start()
threading.Event().wait()
