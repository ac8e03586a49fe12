"""Prints what h11 makes of the first message in each input. For HTTPComparisonFuzzTests.

Usage: h11_oracle.py requests|responses FILE. The file has one input a line, in hexadecimal.
"""

import sys
from pathlib import Path

import h11


def connection(kind):
    if kind == "requests":
        return h11.Connection(h11.SERVER)
    client = h11.Connection(h11.CLIENT)
    client.send(h11.Request(method="GET", target="/", headers=[("Host", "x")]))
    client.send(h11.EndOfMessage())
    return client


def understand(peer, data):
    """The format is that of `ParsedMessage.summary`."""
    peer.receive_data(data)
    peer.receive_data(b"")
    words, body = [], b""
    while True:
        event = peer.next_event()
        if isinstance(event, h11.Data):
            body += event.data
        elif isinstance(event, h11.Request):
            words = [event.method.hex(), event.target.hex(), *fields(event)]
        elif isinstance(event, (h11.Response, h11.InformationalResponse)):
            words = [str(event.status_code), *fields(event)]
        elif not isinstance(event, h11.EndOfMessage):
            return f"refused: {event!r}"
        if isinstance(event, (h11.EndOfMessage, h11.InformationalResponse)):
            return " ".join([*words, f"body={body.hex()}", f"rest={len(peer.trailing_data[0])}"])


def fields(event):
    # h11 rewrites the value of Transfer-Encoding in lower case.
    return [
        f"{name.hex()}={value.decode(errors='replace').encode().hex()}"
        for name, value in event.headers.raw_items()
        if name.lower() != b"transfer-encoding"
    ]


for line in Path(sys.argv[2]).read_text(encoding="ascii").splitlines():
    try:
        print(understand(connection(sys.argv[1]), bytes.fromhex(line)))
    except h11.ProtocolError as error:
        print(f"refused: {error}")
