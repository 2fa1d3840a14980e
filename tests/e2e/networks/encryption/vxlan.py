"""Sends a text in VXLAN to port 7 of the container 10.77.0.100: vxlan.py VNI TEXT DESTINATION [SOURCE]"""

import socket
import struct
import sys

vni, text, destination, *source = sys.argv[1:]
sender, receiver = socket.inet_aton("10.77.0.99"), socket.inet_aton("10.77.0.100")

udp = struct.pack("!4H", 7, 7, 8 + len(text), 0) + text.encode()
ip = bytearray(struct.pack("!BBHIBBH", 0x45, 0, 20 + len(udp), 0, 64, socket.IPPROTO_UDP, 0) + sender + receiver)
struct.pack_into("!H", ip, 10, -sum(struct.unpack("!10H", ip)) % 0xFFFF)
ethernet = b"\x02\x42" + receiver + b"\x02\x42" + sender + b"\x08\x00"
vxlan = struct.pack("!II", 0x08000000, int(vni) << 8)

with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as outer:
    if source:
        outer.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        outer.bind((source[0], 0))
    outer.sendto(vxlan + ethernet + ip + udp, (destination, 4789))
