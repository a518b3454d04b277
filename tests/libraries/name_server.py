"""A name server for one case. It replaces the resolver's settings, so use it only inside the case's namespaces."""

import socket
import struct
import threading
from pathlib import Path

from kit.checks import run

HOST = "broker.test"
SETTINGS = {"resolv.conf": "nameserver 127.0.0.1\nsearch .\noptions timeout:30 attempts:1\n", "nsswitch.conf": "hosts: files dns\n"}
HEADER_BYTES, TYPE_A, CLASS_IN = 12, 1, 1
FOUND, FAILURE, NO_SUCH_NAME = 0x8580, 0x8582, 0x8583  # the flags of an answer
NAME_OF_QUESTION = 0xC000 | HEADER_BYTES


def replace_settings() -> None:
    for name, text in SETTINGS.items():
        Path(name).write_text(text)
        target = Path("/etc", name).resolve()
        if target.is_relative_to("/run"):  # the case has an empty /run
            target.parent.mkdir(parents=True, exist_ok=True)
            target.touch()
        run("mount", "--bind", name, str(target))


def format_answer(identity: bytes, question: bytes, addresses: list[str], flags: int) -> bytes:
    records = [struct.pack(">3HIH", NAME_OF_QUESTION, TYPE_A, CLASS_IN, 0, 4) + socket.inet_aton(each) for each in addresses]
    return b"".join([identity, struct.pack(">5H", flags, 1, len(records), 0, 0), question, *records])


class NameServer:
    def __init__(self, *addresses: str) -> None:
        self.addresses = list(addresses)  # with none, the name does not exist
        self.is_silent = self.is_failing = False
        self.lookups = 0
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.1", 53))
        replace_settings()
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(4096)
            question = query[HEADER_BYTES : query.index(0, HEADER_BYTES) + 5]
            addresses, flags = [], FOUND if self.addresses else NO_SUCH_NAME
            if question.endswith(struct.pack(">2H", TYPE_A, CLASS_IN)):
                addresses = self.addresses
                self.lookups += 1
            if self.is_failing:
                addresses, flags = [], FAILURE
            if not self.is_silent:
                self._socket.sendto(format_answer(query[:2], question, addresses, flags), client)
