"""Executes its arguments without access to netlink.

When an address of the host changes, which the labs of other tests cause, Chromium fails the requests that wait for a
connection with ERR_NETWORK_CHANGED. Most modules of a loading page are among them.
"""

import errno
import os
import socket
import sys

import seccomp

rules = seccomp.SyscallFilter(seccomp.ALLOW)
rules.add_rule(
    seccomp.ERRNO(errno.EAFNOSUPPORT),
    "socket",
    seccomp.Arg(0, seccomp.EQ, socket.AF_NETLINK),
    seccomp.Arg(2, seccomp.EQ, socket.NETLINK_ROUTE),
)
rules.load()
os.execvp(sys.argv[1], sys.argv[1:])
