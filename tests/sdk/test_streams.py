"""Streams: exec, attach, logs, events, statistics and upgraded connections."""

import socket
from collections.abc import Iterator
from typing import Any

from docker.utils.socket import frames_iter

from lab import WAIT_SECONDS, TestCase, eventually, manager, send

WEB_SOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}


def receive_until(connection: socket.socket, expected: bytes) -> bytes:
    """Returns what arrives until it contains a text, or the connection is closed."""
    received = b""
    while expected not in received and (data := connection.recv(4096)):
        received += data
    return received


def text_frame(text: bytes) -> bytes:
    """Returns a short WebSocket message with a mask of zeros."""
    return bytes([0x81, 0x80 | len(text), 0, 0, 0, 0]) + text


def standard_output(connection: Any) -> bytes:
    frames: Iterator[tuple[int, bytes]] = frames_iter(connection, tty=False)
    return b"".join(data for stream, data in frames if stream == 1)


class Streams(TestCase):
    def upgrade(self, method: str, path: str, headers: dict[str, str]) -> socket.socket:
        response: Any = send(manager, method, path, headers=headers, stream=True)
        self.addCleanup(response.close)
        self.assertEqual(response.status_code, 101)
        connection: socket.socket = response.raw._fp.fp.raw._sock
        connection.settimeout(WAIT_SECONDS)
        return connection

    def test_exec_separates_the_streams(self) -> None:
        container = self.start()

        result = container.exec_run(
            ["sh", "-c", "pwd; echo $A >&2; exit 4"], workdir="/tmp", environment=["A=b"], demux=True
        )

        self.assertEqual(tuple(result), (4, (b"/tmp\n", b"b\n")))

    def test_exec_reads_its_input_to_the_end(self) -> None:
        connection = self.start().exec_run("wc -c", stdin=True, socket=True).output

        connection._sock.sendall(b"x" * 1_000_000)
        connection._sock.shutdown(socket.SHUT_WR)

        self.assertEqual(standard_output(connection), b"1000000\n")

    def test_terminals_are_resized(self) -> None:
        script = "echo ready; read line; stty size; read line"
        container = self.start(script, tty=True, stdin_open=True)
        process = manager.api.exec_create(container.id, ["sh", "-c", script], stdin=True, tty=True)
        of_process: Any = manager.api.exec_start(process, tty=True, socket=True)
        of_container = container.attach_socket(params={"stdin": 1, "stdout": 1, "stream": 1})
        eventually("the process runs", lambda: manager.api.exec_inspect(process)["Pid"])

        container.resize(30, 100)
        manager.api.exec_resize(process, 40, 120)

        for connection, size in [(of_container._sock, b"30 100"), (of_process._sock, b"40 120")]:
            connection.sendall(b"\n")
            self.assertIn(size, receive_until(connection, size))

    def test_attach_before_the_start_gets_all_output(self) -> None:
        container = self.create("cat", stdin_open=True)
        connection = container.attach_socket(params={"stdin": 1, "stdout": 1, "stream": 1})

        container.start()
        connection._sock.sendall(b"one\ntwo\n")
        connection._sock.shutdown(socket.SHUT_WR)

        self.assertEqual(standard_output(connection), b"one\ntwo\n")

    def test_attach_by_web_socket(self) -> None:
        container = self.start("read line; echo got $line; sleep 1000", stdin_open=True)
        path = f"/containers/{container.id}/attach/ws?stream=1&stdin=1&stdout=1"
        connection = self.upgrade("GET", path, WEB_SOCKET)

        connection.sendall(text_frame(b"it\n"))

        self.assertIn(b"got it", receive_until(connection, b"got it"))

    def test_terminal_of_the_web_interface(self) -> None:
        connection = self.upgrade("GET", f"/containers/{self.start().id}/terminal", WEB_SOCKET)

        connection.sendall(text_frame(rb'{"Input": "echo is-$((6 * 7))\n"}'))

        self.assertIn(b"is-42", receive_until(connection, b"is-42"))

    def test_connection_is_forwarded_to_a_port(self) -> None:
        container = self.start("nc -l -p 7 -e cat")
        eventually("it listens", lambda: b":7 " in container.exec_run("netstat -ltn").output)
        path = f"/containers/{container.id}/forward?port=7"
        connection = self.upgrade("POST", path, {"Connection": "Upgrade", "Upgrade": "tcp"})

        connection.sendall(b"echo")

        self.assertEqual(receive_until(connection, b"echo"), b"echo")

    def test_logs_are_followed_and_selected(self) -> None:
        container = self.start("echo one; until [ -e /go ]; do sleep 0.05; done; echo two; echo three >&2")
        lines = container.logs(stream=True, follow=True, stderr=False)

        self.assertEqual(next(lines), b"one\n")
        container.exec_run("touch /go", detach=True)

        self.assertEqual(list(lines), [b"two\n"])
        self.assertEqual(container.logs(stdout=False), b"three\n")
        self.assertRegex(container.logs(timestamps=True, tail=1), rb"^\d{4}-\S+Z t\w+\n$")

    def test_events_tell_the_life_of_a_container(self) -> None:
        events = manager.events(decode=True, filters={"type": "container", "label": "observed"})

        self.start("exit 5", labels=["observed"])

        received = [next(events) for _ in range(3)]
        events.close()
        self.assertEqual([event["Action"] for event in received], ["create", "start", "die"])
        self.assertEqual(received[2]["Actor"]["Attributes"]["exitCode"], "5")

    def test_statistics_refer_to_the_previous_sample(self) -> None:
        container = self.start("exec sleep 1000", mem_limit="64m")

        samples = container.stats(decode=True)
        first, second = next(samples), next(samples)

        self.assertEqual(second["precpu_stats"], first["cpu_stats"])
        self.assertEqual(second["memory_stats"]["limit"], 64 << 20)
        self.assertEqual([process[-1] for process in container.top()["Processes"]], ["sleep 1000"])
