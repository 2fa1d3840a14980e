"""Streams that never complete: `serve`, or `connect HOST NAME,ADDRESS,PORT,PROTOCOL...`.

The client prints `ready` once all streams have data. It reads on when its input has a number of seconds, and prints how
each stream has ended by then: `reset`, `closed` (a FIN), `complete` (as its protocol defines it) or `open`.
"""

import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS = 0, 1, 3, 4
END_STREAM, ACK, END_HEADERS = 1, 1, 4
UPGRADE = b"Connection: Upgrade\r\nUpgrade: websocket\r\n"
RESPONSES = {
    b"/http": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\ntick\r\n",
    b"/http-download": b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\ntick",
    b"/websocket": b"HTTP/1.1 101 Switching Protocols\r\n" + UPGRADE + b"\r\n\x81\x04tick",
    b"/tcp": b"tick",
    b"/tcp-download": b"tick",
}


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def grpc_headers(stream, fields):
    fields = {**fields, "content-type": "application/grpc"}
    block = "".join(f"\0{chr(len(name))}{name}{chr(len(value))}{value}" for name, value in fields.items())
    return frame(HEADERS, END_HEADERS, stream, block.encode())


def frames(connection, reader):
    while head := reader.read(9):
        payload = reader.read(int.from_bytes(head[:3], "big"))
        if head[3] == SETTINGS and not head[4] & ACK:
            connection.sendall(frame(SETTINGS, ACK, 0))
        yield head[3], head[4], int.from_bytes(head[5:], "big"), payload


def answer(connection):
    reader = connection.makefile("rb")
    path = reader.readline().split()[1]
    while reader.readline().strip():
        pass
    if path == b"*":
        reader.read(len(b"SM\r\n\r\n"))
        connection.sendall(frame(SETTINGS, 0, 0))
        for kind, _, stream, _ in frames(connection, reader):
            if kind == HEADERS:
                connection.sendall(grpc_headers(stream, {":status": "200"}) + frame(DATA, 0, stream, b"\0\0\0\0\4tick"))
        return
    connection.sendall(RESPONSES[path])
    if path.endswith(b"download"):
        send_forever(connection)
    reader.read()


def send_forever(connection):
    """Prints `blocked` once the buffers on the way to the client are full."""
    connection.settimeout(2)
    while True:
        try:
            connection.send(bytes(1 << 16))
        except TimeoutError:
            print("blocked", flush=True)
            connection.settimeout(None)


def serve(port):
    listener = socket.create_server(("", port))
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 200_000)
    while True:
        threading.Thread(target=answer, args=listener.accept()[:1]).start()


def receive_grpc(connection, host):
    fields = {":method": "POST", ":scheme": "http", ":authority": host, ":path": "/Test/Watch", "te": "trailers"}
    connection.sendall(PREFACE + frame(SETTINGS, 0, 0) + grpc_headers(1, fields) + frame(DATA, 0, 1, bytes(5)))
    for kind, flags, _, payload in frames(connection, connection.makefile("rb")):
        if kind == RST_STREAM and any(payload):
            return "reset"
        if kind == RST_STREAM or kind in (DATA, HEADERS) and flags & END_STREAM:
            return "complete"
        yield payload
    return "closed"


def receive(connection, host, protocol):
    head = f"SEND /{protocol}\r\n" if protocol.startswith("tcp") else f"GET /{protocol} HTTP/1.1\r\nHost: {host}\r\n"
    connection.sendall(head.encode() + (UPGRADE if protocol == "websocket" else b"") + b"\r\n")
    while data := connection.recv(1 << 16):
        if data.endswith(b"0\r\n\r\n") or data.startswith(b"HTTP/") and data[9:12] not in (b"200", b"101"):
            return "complete"
        yield data
    return "closed"


def open_stream(host, target):
    _, address, port, protocol = target.split(",")
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            connection = socket.create_connection((address, port), 20)
            parts = receive_grpc(connection, host) if protocol == "grpc" else receive(connection, host, protocol)
            if any(b"tick" in part for part in parts):
                return connection, parts
        except OSError:
            pass
        time.sleep(0.2)
    sys.exit(f"no stream from {target}")


def wait_for_end(connection, parts, seconds):
    connection.settimeout(seconds)
    deadline = time.monotonic() + seconds
    try:
        while time.monotonic() < deadline:
            next(parts)
    except StopIteration as end:
        return end.value
    except ConnectionError:
        return "reset"
    except TimeoutError:
        pass
    return "open"


def connect(host, *targets):
    with ThreadPoolExecutor(len(targets)) as pool:
        streams = list(pool.map(lambda target: open_stream(host, target), targets))
        print("ready", flush=True)
        seconds = int(input())
        for target, end in zip(targets, pool.map(lambda stream: wait_for_end(*stream, seconds), streams)):
            print(target, end)


if sys.argv[1] == "serve":
    threading.Thread(target=serve, args=[81]).start()
    serve(80)
else:
    connect(*sys.argv[2:])
