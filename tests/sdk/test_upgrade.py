"""The replacement of a node's binary."""

import hashlib
from pathlib import Path

from requests import RequestException

from lab import TestCase, eventually, manager, send

BINARIES = "/drover/nodes/w1/binaries"


def running_digest() -> str:
    try:
        return str(send(manager, "GET", f"{BINARIES}/running").json()["Digest"])
    except RequestException:
        return ""


class Upgrade(TestCase):
    def test_staged_binary_is_installed(self) -> None:
        content = Path(send(manager, "GET", f"{BINARIES}/running").json()["Path"]).read_bytes() + b"\n"
        digest = f"sha256:{hashlib.sha256(content).hexdigest()}"

        staged = send(manager, "POST", f"{BINARIES}/{digest}/stage", data=content).json()
        # The digest of another file leaves it staged.
        send(manager, "POST", f"{BINARIES}/{running_digest()}/discard")
        send(manager, "POST", f"{BINARIES}/{digest}/install")

        self.assertTrue(staged["SupportsUpgrade"])
        eventually("the worker runs the new binary", lambda: running_digest() == digest)
        eventually("it is ready", lambda: manager.nodes.get("w1").attrs["Status"]["State"] == "ready")
        # The installation has released the lock.
        send(manager, "POST", "/drover/upgrades/sdk/lock")
        send(manager, "POST", "/drover/upgrades/sdk/unlock")
