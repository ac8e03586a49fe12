"""A name server whose answers a test changes, delays and withholds (RFC 1035, section 4)."""

import ipaddress
import socket
import struct
import threading

# The size of an address in the records A and AAAA.
ADDRESS_BYTES = {1: 4, 28: 16}


class NameServer:
    def __init__(self, address):
        # Addresses by name. Other names don't exist.
        self.names = {}
        self.delay_seconds = 0
        self.delayed_count = 0
        # The addresses of those who have asked for a name that exists.
        self.clients = set()
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self.socket = socket.socket(family, socket.SOCK_DGRAM)
        self.socket.bind((address, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            query, client = self.socket.recvfrom(512)
            self.delayed_count += self.delay_seconds > 0
            reply = [self.answer(query, client[0]), client]
            threading.Timer(self.delay_seconds, self.socket.sendto, reply).start()

    def answer(self, query, client):
        labels, end = [], 12
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode().lower())
            end += 1 + length
        addresses = self.names.get(".".join(labels))
        kind = int.from_bytes(query[end + 1 : end + 3], "big")
        packed = [ipaddress.ip_address(address).packed for address in addresses or []]
        # Each record points at the name in the question, and must not be cached.
        records = [
            struct.pack("!HHHIH", 0xC00C, kind, 1, 0, len(data)) + data
            for data in packed if len(data) == ADDRESS_BYTES.get(kind)
        ]
        if records:
            self.clients.add(client)
        found, no_such_name = 0x8580, 0x8583
        header = struct.pack("!5H", found if addresses else no_such_name, 1, len(records), 0, 0)
        return query[:2] + header + query[12 : end + 5] + b"".join(records)
