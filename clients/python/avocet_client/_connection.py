"""One MQTT connection, and all that depends on Paho. Owner: the network thread.

Paho connects, and encodes all but PUBLISH. Its own I/O is not used: that takes four system calls
for a message.
"""
import asyncio
import os
import socket
import ssl
import uuid
import weakref
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache, partial
from typing import Any, cast

import paho.mqtt.client as paho
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.exception import MalformedPacket
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties, VariableByteIntegers

from ._dialer import CONNECT_TIMEOUT_S, Dialer
from ._threads import Pool, resolve
from .errors import RefusedError, UnavailableError, UnknownOutcomeError

NO_MATCH, FAILURE, TOPIC_INVALID, TOO_LARGE, QUOTA, KICKED = 0x10, 0x80, 0x90, 0x95, 0x97, 0x98
# CONNACK codes that describe the state of a node, and not a fault of the client.
TRY_ANOTHER_NODE = {0x80, 0x83, 0x88, 0x89, 0x97, 0x9C, 0x9D, 0x9F}
REDIRECTS = {0x89, 0x9C}  # the DISCONNECT codes of a node without a quorum
PING_INTERVAL_S = 2
UNANSWERED_PINGS_MAX = 4
# A ping waits behind a large message on a slow link, so each 64 KiB allows one more.
BYTES_PER_EXTRA_PING, EXTRA_PINGS_MAX = 64 << 10, 7
CHUNK_BYTES = 64 << 10  # for one read or write; more than a TLS record, so that none stays buffered
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
OVERHEAD_BYTES = 1024  # of a message, for the limits on memory
RETAIN_UNAVAILABLE = 0x9A
SUBSCRIBE, UNSUBSCRIBE = PacketTypes.SUBSCRIBE, PacketTypes.UNSUBSCRIBE
PUBLISH_QOS_1, RETAINED_QOS_1, USER_PROPERTY, EXPIRY = b"\x32", b"\x33", b"\x26", b"\x02"
MARK = b"\x0b\x01"  # the Subscription Identifier 1
CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION_DATA = 0x03, 0x08, 0x09
FIXED_SIZES = {0x01: 1, 0x02: 4}  # of the payload format and the message expiry
MAX_DELIVERIES, RESULT_TOPIC = "job-max-deliveries", "job-result-topic"

# With the id of the process that has opened each.
_sockets: weakref.WeakKeyDictionary[socket.socket, int] = weakref.WeakKeyDictionary()


def close_inherited_sockets() -> None:
    """A child's copy would keep the connection and its jobs after the parent's death."""
    for reference in _sockets.keyrefs():
        if (inherited := reference()) and _sockets[inherited] != os.getpid():
            inherited.close()


@dataclass(frozen=True)
class Address:
    host: str
    port: int
    tls: ssl.SSLContext | None
    username: str | None
    password: str | None = field(repr=False)


@dataclass(slots=True)
class Message:
    topic: str
    payload: bytes
    properties: dict[str, str]
    packet_id: int = 0  # of a message that was received at QoS 1
    max_deliveries: int | None = None  # of its group, where 0 is no limit; None if not stated
    response_topic: bytes | None = None  # of a message that was received
    correlation: bytes | None = None
    keep_s: int = 0  # if set, it is retained for so long
    is_marked: bool = False  # a subscription with MARK, or a message that it has brought
    expiry_s: int = 0  # if set, no receiver gets it later
    open_tries: int = 0  # how often it was sent without an answer
    packed_properties: bytes = b""  # set by `size`
    _size: int = 0

    @property
    def size(self) -> int:
        """An upper bound of the size of its PUBLISH packet. From its first use on, it is fixed."""
        if not self._size:
            packed = EXPIRY + self.expiry_s.to_bytes(4) if self.expiry_s else b""
            if self.keep_s:
                packed += _pack_name("retained-expiry") + _pack_string(str(self.keep_s))
            self.packed_properties = _pack_properties(self.properties, self.correlation, packed)
            self._size = (16 + len(self.payload) + len(self.topic.encode())
                          + len(self.packed_properties))
        return self._size


@dataclass
class Answer:
    code: int
    reason: str
    properties: dict[str, str]

    def lacks_quorum(self) -> bool:
        return self.code == QUOTA and self.reason.startswith("this node has no quorum")

    def lacks_space(self) -> bool:
        return self.code == QUOTA and "message_size_limit" not in self.reason

    def is_final(self) -> bool:
        """Whether every repeat of the message would be refused too."""
        return (self.code in (TOPIC_INVALID, TOO_LARGE, RETAIN_UNAVAILABLE)
                or self.code == QUOTA and not self.lacks_space())

    def refusal(self, what: str) -> RefusedError:
        return RefusedError(f"{what} was refused: {self.reason}", self.code)


PLAIN_PUBACK, SUCCESS = b"\x40\x02", Answer(0, "success", {})


@dataclass(eq=False, slots=True)
class Request:
    """`answered` is not called if the connection ends first."""
    message: Message  # for a subscription: its filter and properties
    size: int
    answered: Callable[[Answer], None]
    kind: int = PacketTypes.PUBLISH
    is_probe: bool = False  # close() does not wait for it


@dataclass
class _UserProperties:
    """Stands in for Paho's Properties, which builds its tables again for each packet."""
    pairs: dict[str, str]
    is_marked: bool

    def pack(self) -> bytes:
        return _pack_properties(self.pairs, packed=MARK if self.is_marked else b"")


def _pack_string(text: str) -> bytes:
    data = text.encode()
    return len(data).to_bytes(2) + data


@lru_cache(maxsize=64)
def _pack_name(name: str) -> bytes:
    return USER_PROPERTY + _pack_string(name)


def _pack_length(length: int) -> bytes:
    if length < 0x80:
        return bytes((length,))
    return bytes((length & 0x7F | 0x80,)) + _pack_length(length >> 7)


def _pack_properties(pairs: dict[str, str], correlation: bytes | None = None,
                     packed: bytes = b"") -> bytes:
    data = b"".join([_pack_name(name) + _pack_string(value) for name, value in pairs.items()])
    data += packed
    if correlation is not None:
        data += bytes((CORRELATION_DATA,)) + len(correlation).to_bytes(2) + correlation
    return _pack_length(len(data)) + data


def _pack_publish(packet_id: int, message: Message) -> bytes:
    """At QoS 1. Paho needs several times as long."""
    assert message.packed_properties
    head = _pack_string(message.topic) + packet_id.to_bytes(2) + message.packed_properties
    return b"".join((RETAINED_QOS_1 if message.keep_s else PUBLISH_QOS_1,
                     _pack_length(len(head) + len(message.payload)), head, message.payload))


def _unpack_any(kind: int, data: bytes) -> dict[Any, Any]:
    try:
        return dict(vars(Properties(kind).unpack(data)[0]))
    except MalformedPacket:  # Paho refuses U+FEFF, which MQTT allows
        data = data.replace("\ufeff".encode(), "\ufffd".encode())
        return dict(vars(Properties(kind).unpack(data)[0]))


def _unpack(kind: int, data: bytes) -> tuple[dict[Any, Any], bytes]:
    """Returns the properties at the start of `data`, and the rest.

    They have Paho's names, except that the strings of a PUBLISH are bytes under their ids.
    """
    if not data:
        return {}, data
    size, at = VariableByteIntegers.decode(data[:4])
    end, pairs = at + size, []
    found: dict[Any, Any] = {}
    while at < end:
        if data[at] == USER_PROPERTY[0]:
            name_end = at + 3 + (data[at + 1] << 8 | data[at + 2])
            value_end = name_end + 2 + (data[name_end] << 8 | data[name_end + 1])
            pairs.append((data[at + 3:name_end].decode(), data[name_end + 2:value_end].decode()))
        elif data[at] in (CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION_DATA):
            value_end = at + 3 + (data[at + 1] << 8 | data[at + 2])
            found[data[at]] = data[at + 3:value_end]
        elif data[at] in FIXED_SIZES:
            value_end = at + 1 + FIXED_SIZES[data[at]]
        elif data.startswith(MARK, at):
            value_end, found["SubscriptionIdentifier"] = at + len(MARK), [1]
        else:
            return _unpack_any(kind, data[:end]), data[end:]
        at = value_end
    found["UserProperty"] = pairs
    return found, data[end:]


def _answer(code: bytes, properties: dict[str, Any]) -> Answer:
    return Answer(code[0] if code else 0, properties.get("ReasonString", f"code 0x{code.hex()}"),
                  dict(properties.get("UserProperty", ())))


class Connection:
    """It never reconnects, so no packet id is used on a later connection."""

    def __init__(self) -> None:
        self.error: Exception | None = None  # why it has ended
        self.was_kicked = False  # by an operator
        self.was_redirected = False  # its node cannot serve it
        self.began_without_quorum = False  # as its CONNACK said
        self.mount_point = ""  # of its listener
        self.ended = asyncio.Event()
        self.on_message: Callable[[Message], None] = lambda message: None
        self.on_end: Callable[[], None] = lambda: None
        self._loop = asyncio.get_running_loop()
        self._socket: socket.socket | None = None
        self._input, self._output = bytearray(), bytearray()
        self._is_flush_due = False
        self._unsent: OrderedDict[Request, None] = OrderedDict()
        self._sent: dict[int, Request] = {}
        self._awaited: set[asyncio.Future[Answer | None]] = set()
        self._handshake_over = asyncio.Event()
        self._unanswered_pings = 0
        self._paho = cast(Any, paho.Client(  # for its private members
            CallbackAPIVersion.VERSION2, protocol=paho.MQTTv5,
            client_id=f"{socket.gethostname()}-{os.getpid()}-{uuid.uuid4().hex[:12]}"))
        self._paho._packet_queue = lambda command, packet, *_, **__: self._output.extend(packet)

    async def open(self, address: Address, keep_alive_s: int, pool: Pool, dialer: Dialer) -> None:
        if not self._paho._get_proxy():
            self._paho._create_socket_connection = partial(dialer.dial, address.host, address.port)
        if address.tls:
            self._paho.tls_set_context(address.tls)
        self._paho.username_pw_set(address.username, address.password)
        await asyncio.wait_for(self._connect(address, keep_alive_s, pool), CONNECT_TIMEOUT_S)
        if self.error:
            raise self.error
        self._loop.call_later(PING_INTERVAL_S, self._ping)

    def has_room(self) -> bool:
        """Whether one more request fits the node's Receive Maximum."""
        return len(self._sent) < self._window and not self._unsent

    def send(self, request: Request) -> None:
        if request.size > self._max_size:
            reason = f"it exceeds max_packet_size ({self._max_size} bytes)"
            request.answered(Answer(TOO_LARGE, reason, {}))
        elif request.message.keep_s and not self._can_retain:
            request.answered(Answer(RETAIN_UNAVAILABLE, "keep needs retain_available", {}))
        elif self.has_room():
            self._encode(self._encode_request, request)
        else:
            self._unsent[request] = None

    def withdraw(self, request: Request) -> None:
        """Forgets a request if it still waits for the node's Receive Maximum."""
        self._unsent.pop(request, None)

    async def publish(self, message: Message) -> Answer:
        """Raises UnknownOutcomeError if the message was sent and has no answer."""
        return await self._request(PacketTypes.PUBLISH, message, message.size)

    async def subscribe(self, subscription: str, properties: dict[str, str]) -> Answer:
        return await self._request(PacketTypes.SUBSCRIBE, Message(subscription, b"", properties))

    async def unsubscribe(self, subscription: str) -> Answer:
        return await self._request(PacketTypes.UNSUBSCRIBE, Message(subscription, b"", {}))

    def acknowledge(self, packet_id: int) -> None:
        self._encode(self._paho._send_puback, packet_id)

    def extend_jobs(self) -> None:
        self._encode(self._paho._send_publish, 0, b"$job/extend")

    async def close(self) -> None:
        """Waits until the node has read everything, and has closed its side."""
        self._encode(self._paho._send_disconnect)
        if self._sent and all(request.is_probe for request in self._sent.values()):
            self._flush()
            self.drop(ConnectionError("the client was closed"))
        await self.ended.wait()

    def drop(self, error: Exception) -> None:
        if self.error:
            return
        self.error = error
        if self._socket:
            self._loop.remove_reader(self._fd)
            self._loop.remove_writer(self._fd)
            self._socket.close()
        self._unsent.clear()
        self._sent.clear()
        for future in self._awaited:
            resolve(future, None)
        self._handshake_over.set()
        self.ended.set()
        self.on_end()

    async def _connect(self, address: Address, keep_alive_s: int, pool: Pool) -> None:
        properties = Properties(PacketTypes.CONNECT)
        properties.UserProperty = ("job-requests", "true")
        await pool.run(partial(self._paho.connect, address.host, address.port, keep_alive_s,
                               properties=properties))
        self._socket = self._paho.socket()
        assert self._socket
        _sockets[self._socket] = os.getpid()
        self._fd = self._socket.fileno()
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._loop.add_reader(self._fd, self._read)
        self._flush()
        await self._handshake_over.wait()

    async def _request(self, kind: int, message: Message, size: int = 0) -> Answer:
        if not self.error:
            future: asyncio.Future[Answer | None] = self._loop.create_future()
            self._awaited.add(future)
            future.add_done_callback(self._awaited.discard)
            self.send(Request(message, size, partial(resolve, future), kind))
            if answer := await future:
                return answer
        raise (UnknownOutcomeError if message.open_tries else UnavailableError)(str(self.error))

    def _encode_request(self, request: Request) -> None:
        message = request.message
        if request.kind == PacketTypes.PUBLISH:
            packet_id = self._paho._mid_generate()
            self._output += _pack_publish(packet_id, message)
        elif request.kind == PacketTypes.SUBSCRIBE:
            properties = _UserProperties(message.properties, message.is_marked)
            _, packet_id = self._paho.subscribe(message.topic, 1, properties=properties)
        else:
            _, packet_id = self._paho.unsubscribe(message.topic)
        assert packet_id not in self._sent  # a node answers in order
        self._sent[packet_id] = request
        message.open_tries += 1

    def _encode(self, encoder: Callable[..., object], *arguments: object) -> None:
        """The packets of one event-loop iteration share a system call."""
        if self.error:
            return
        try:
            encoder(*arguments)
        except Exception as error:
            self.drop(error)
        if not self._is_flush_due:
            self._is_flush_due = True
            self._loop.call_soon(self._flush)

    def _flush(self) -> None:
        assert self._socket
        try:
            while self._output and not self.error:
                if not (written := self._socket.send(self._output[:CHUNK_BYTES])):
                    raise BlockingIOError  # TLS under gevent
                del self._output[:written]
            self._is_flush_due = False
        except WOULD_BLOCK:
            self._loop.add_writer(self._fd, self._resume)
        except OSError as error:
            self._read()  # a DISCONNECT has the better reason
            self.drop(error)

    def _resume(self) -> None:
        self._loop.remove_writer(self._fd)
        self._flush()

    def _read(self) -> None:
        assert self._socket
        self._unanswered_pings = 0
        try:
            if not (data := self._socket.recv(CHUNK_BYTES)):
                raise ConnectionError("the connection was closed")
            self._input += data
            self._split_input()
        except WOULD_BLOCK:
            pass
        except Exception as error:
            self.drop(error)

    def _split_input(self) -> None:
        data = self._input
        while data and not self.error:
            if data.startswith(PLAIN_PUBACK) and len(data) >= 4:
                packet_id = bytes(data[2:4])
                del data[:4]
                self._resolve(packet_id, SUCCESS)
                continue
            try:
                size, digits = VariableByteIntegers.decode(data[1:5])
            except IndexError:
                if len(data) < 5:
                    return
                raise ConnectionError("the answer is not an MQTT packet") from None
            if (end := 1 + digits + size) > len(data):
                return
            self._receive(data[0], bytes(data[1 + digits:end]))
            del data[:end]

    def _ping(self) -> None:
        largest = max((request.size for request in self._sent.values()), default=0)
        extra = min(largest // BYTES_PER_EXTRA_PING, EXTRA_PINGS_MAX)
        if self._unanswered_pings >= UNANSWERED_PINGS_MAX + extra:
            self.drop(TimeoutError("the node is silent"))
        elif not self.error:
            self._unanswered_pings += 1
            self._encode(self._paho._send_pingreq)
            self._loop.call_later(PING_INTERVAL_S, self._ping)

    def _receive(self, header: int, body: bytes) -> None:
        """Handles a complete packet. An exception ends the connection."""
        match kind := header >> 4:
            case PacketTypes.PUBLISH:
                self._receive_message(body, has_id=header & 0b110 != 0)
            case PacketTypes.PUBACK:
                self._resolve(body[:2], _answer(body[2:3], _unpack(kind, body[3:])[0]))
            case PacketTypes.SUBACK | PacketTypes.UNSUBACK:
                self._resolve(body[:2], _answer(body[-1:], _unpack(kind, body[2:])[0]))
            case PacketTypes.CONNACK:
                self._receive_connack(body)
            case PacketTypes.DISCONNECT:
                answer = _answer(body[:1], _unpack(kind, body[1:])[0])
                self.was_kicked = answer.code == KICKED
                self.was_redirected = answer.code in REDIRECTS
                raise ConnectionError(answer.reason)

    def _receive_connack(self, body: bytes) -> None:
        properties, _ = _unpack(PacketTypes.CONNACK, body[2:])
        answer = _answer(body[1:2], properties)
        if answer.code in TRY_ANOTHER_NODE:
            raise ConnectionError(answer.reason)
        if answer.code != 0:
            raise answer.refusal("the login")
        if "job-requests" not in answer.properties:
            raise ConnectionError("it is not Avocet, or its version is too old")
        self.began_without_quorum = answer.properties.get("job-quorum") == "false"
        self.mount_point = answer.properties.get("job-mount-point", "")
        self._window: int = min(properties.get("ReceiveMaximum", 1024), 1024)
        self._max_size: int = properties.get("MaximumPacketSize", 1 << 28)
        self._can_retain = bool(properties.get("RetainAvailable", True))
        self._handshake_over.set()

    def _receive_message(self, body: bytes, has_id: bool) -> None:
        topic_end = 2 + int.from_bytes(body[:2])
        id_end = topic_end + (2 if has_id else 0)
        properties, payload = _unpack(PacketTypes.PUBLISH, body[id_end:])
        pairs = list(properties.get("UserProperty", ()))
        # Only the last property can be the broker's. Others of this name are the publisher's.
        limit = int(pairs.pop()[1]) if has_id and pairs and pairs[-1][0] == MAX_DELIVERIES else None
        self.on_message(Message(body[2:topic_end].decode(), payload, dict(pairs),
                                int.from_bytes(body[topic_end:id_end]), limit,
                                properties.get(RESPONSE_TOPIC), properties.get(CORRELATION_DATA),
                                0, "SubscriptionIdentifier" in properties))

    def _resolve(self, packet_id: bytes, answer: Answer) -> None:
        request = self._sent.pop(int.from_bytes(packet_id))
        request.message.open_tries -= 1
        request.answered(answer)
        if self._unsent:
            self._encode(self._encode_request, self._unsent.popitem(last=False)[0])
