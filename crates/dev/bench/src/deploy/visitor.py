"""The client of `bench deploy`. It sends a request to each replica that appears in DNS, and records when it gets the answer."""

import socket
import time

INTERVAL_SECONDS = 0.02


def replicas():
    try:
        return set(socket.gethostbyname_ex("tasks.app_web")[2])
    except OSError:
        return set()


def visit(address):
    with socket.create_connection((address, 8000), timeout=0.2) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        version, age = connection.makefile().readlines()[-1].split()
    with open(f"/answers/{version}", "a") as answers:
        answers.write(f"{time.time()} {age}\n")


visited = set()
while True:
    addresses = replicas()
    # A later replica may get the address of one that has gone. A failed lookup says nothing about that.
    if addresses:
        visited &= addresses
    for address in addresses - visited:
        try:
            visit(address)
            visited.add(address)
        except (OSError, IndexError, ValueError):
            pass
    time.sleep(INTERVAL_SECONDS)
