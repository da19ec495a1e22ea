"""One MQTT connection, and all that depends on Paho. Owner: the network thread."""
import asyncio
import contextlib
import os
import socket
import ssl
import uuid
import weakref
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import paho.mqtt.client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import MalformedPacket, Properties

from ._threads import Pool
from .errors import RefusedError, UnavailableError, UnknownOutcomeError

NO_MATCH, FAILURE, TOPIC_INVALID, TOO_LARGE, QUOTA = 0x10, 0x80, 0x90, 0x95, 0x97
# CONNACK codes that describe the state of a node, and not a fault of the client.
TRY_ANOTHER_NODE = {0x80, 0x83, 0x88, 0x89, 0x97, 0x9C, 0x9D, 0x9F}
CONNECT_TIMEOUT_S = 5
PING_INTERVAL_S = 2
UNANSWERED_PINGS_MAX = 4
# A ping waits behind a large message on a slow link, so each 64 KiB allows one more.
BYTES_PER_EXTRA_PING, EXTRA_PINGS_MAX = 64 << 10, 7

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


@dataclass
class Message:
    topic: str
    payload: bytes
    properties: dict[str, str]
    packet_id: int = 0  # of a message that was received at QoS 1
    open_tries: int = 0  # how often it was sent without an answer

    @property
    def size(self) -> int:
        """An upper bound of the size of its PUBLISH packet."""
        return 16 + len(self.payload) + len(f"{self.topic}{self.properties}".encode())


@dataclass
class Answer:
    code: int
    reason: str
    properties: dict[str, str]

    def lacks_quorum(self) -> bool:
        return self.code == QUOTA and self.reason.startswith("this node has no quorum")

    def refusal(self, what: str) -> RefusedError:
        return RefusedError(f"{what} was refused: {self.reason}", self.code)


def _pack(kind: int, user_properties: dict[str, str]) -> Any:
    properties = Properties(kind)
    properties.UserProperty = list(user_properties.items())
    return properties


def _unpack(kind: int, data: bytes) -> tuple[dict[str, Any], bytes]:
    """Returns the properties at the start of `data`, and the rest."""
    if not data:
        return {}, data
    try:
        properties, size = Properties(kind).unpack(data)
    except MalformedPacket:  # Paho refuses U+FEFF, which MQTT allows
        properties, size = Properties(kind).unpack(
            data.replace("\ufeff".encode(), "\ufffd".encode()))
    return vars(properties), data[size:]


def _answer(code: bytes, properties: dict[str, Any]) -> Answer:
    return Answer(int.from_bytes(code), properties.get("ReasonString", f"code 0x{code.hex()}"),
                  dict(properties.get("UserProperty", ())))


class Connection:
    """It never reconnects, so no packet id is used on a later connection."""

    def __init__(self) -> None:
        self.error: Exception | None = None  # why it has ended
        self.ended = asyncio.Event()
        self.on_message: Callable[[Message], None] = lambda message: None
        self.on_end: Callable[[], None] = lambda: None
        self._loop = asyncio.get_running_loop()
        self._socket: socket.socket | None = None
        self._requests: dict[int, asyncio.Future[Answer]] = {}
        self._request_bytes: dict[int, int] = {}
        self._handshake_over = asyncio.Event()
        self._unanswered_pings = 0
        versions = getattr(paho, "CallbackAPIVersion", None)
        self._paho: Any = paho.Client(
            client_id=f"{socket.gethostname()}-{os.getpid()}-{uuid.uuid4().hex[:12]}",
            protocol=paho.MQTTv5,
            **({"callback_api_version": versions.VERSION2} if versions else {}))
        self._paho.max_inflight_messages_set(0)
        # Paho 1.6 has no manual acknowledgement, and hides the content of a PUBACK.
        self._let_paho_handle = self._paho._packet_handle
        self._paho._packet_handle = self._receive

    async def open(self, address: Address, keep_alive_s: int, pool: Pool) -> None:
        if address.tls:
            self._paho.tls_set_context(address.tls)
        self._paho.username_pw_set(address.username, address.password)
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            await pool.run(partial(self._paho.connect, address.host, address.port, keep_alive_s,
                                   properties=_pack(PacketTypes.CONNECT, {"job-requests": "true"})))
            self._socket = self._paho.socket()
            if self._socket is None:
                raise ConnectionError("the connection was closed")
            _sockets[self._socket] = os.getpid()
            self._fd = self._socket.fileno()
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._loop.add_reader(self._fd, self._read)
            self._drive(self._paho.loop_write)
            await self._handshake_over.wait()
        if self.error:
            raise self.error
        self._loop.call_later(PING_INTERVAL_S, self._ping)

    async def publish(self, message: Message) -> Answer:
        """Raises UnknownOutcomeError if the message was sent and has no answer."""
        if message.size > self._max_size:
            return Answer(TOO_LARGE, f"it exceeds max_packet_size ({self._max_size} bytes)", {})

        def send() -> Any:
            message.open_tries += 1
            return self._paho.publish(message.topic, message.payload, 1,
                                      properties=_pack(PacketTypes.PUBLISH, message.properties))

        answer = await self._request(send, len(message.payload))
        message.open_tries -= 1
        return answer

    async def subscribe(self, subscription: str, properties: dict[str, str]) -> Answer:
        return await self._request(lambda: self._paho.subscribe(
            subscription, 1, properties=_pack(PacketTypes.SUBSCRIBE, properties)))

    async def unsubscribe(self, subscription: str) -> Answer:
        return await self._request(lambda: self._paho.unsubscribe(subscription))

    def acknowledge(self, packet_id: int) -> None:
        self._drive(self._paho._send_puback, packet_id)

    def extend_jobs(self) -> None:
        self._drive(self._paho.publish, "$job/extend")

    async def close(self) -> None:
        """Waits until the node has read everything, and has closed its side."""
        # Paho's disconnect() closes the socket at once, and a reset could discard PUBACKs.
        self._drive(self._paho._packet_queue, 0, bytes([paho.DISCONNECT, 0]), 0, 0)
        await self.ended.wait()

    def drop(self, error: Exception) -> None:
        if self.error:
            return
        self.error = error
        if self._socket:
            self._loop.remove_reader(self._fd)
            self._loop.remove_writer(self._fd)
            self._paho._sock_close()
        for request in self._requests.values():
            self._window.release()
            with contextlib.suppress(asyncio.InvalidStateError):  # its caller has given up
                request.set_exception(UnknownOutcomeError(str(error)))
        self._handshake_over.set()
        self.ended.set()
        self.on_end()

    async def _request(self, send: Callable[[], Any], size: int = 0) -> Answer:
        await self._window.acquire()
        failure = UnavailableError if self.error else UnknownOutcomeError
        sent = self._drive(send)
        if self.error:
            self._window.release()
            raise failure(str(self.error))
        _, packet_id = sent
        self._requests[packet_id] = self._loop.create_future()
        self._request_bytes[packet_id] = size
        return await self._requests[packet_id]

    def _drive(self, operation: Callable[..., Any], *arguments: object) -> Any:
        """Calls Paho, which may write, leave data to write, or close the socket."""
        if self.error:
            return None
        try:
            result = operation(*arguments)
        except Exception as error:
            self.drop(error)
            return None
        if self._paho.socket() is None:
            self.drop(ConnectionError("the connection was closed"))
        elif self._paho.want_write():
            self._loop.add_writer(self._fd, self._drive, self._paho.loop_write)
        else:
            self._loop.remove_writer(self._fd)
        return result

    def _read(self) -> None:
        self._unanswered_pings = 0
        self._drive(self._paho.loop_read)
        while isinstance(self._socket, ssl.SSLSocket) and not self.error and self._socket.pending():
            self._drive(self._paho.loop_read)

    def _ping(self) -> None:
        extra = max(self._request_bytes.values(), default=0) // BYTES_PER_EXTRA_PING
        if self._unanswered_pings >= UNANSWERED_PINGS_MAX + min(extra, EXTRA_PINGS_MAX):
            self.drop(TimeoutError("the node is silent"))
        elif not self.error:
            self._unanswered_pings += 1
            self._drive(self._paho._send_pingreq)
            self._loop.call_later(PING_INTERVAL_S, self._ping)

    def _receive(self) -> Any:
        """Handles a complete packet. An exception ends the connection."""
        kind, flags = divmod(self._paho._in_packet["command"], 16)
        body = bytes(self._paho._in_packet["packet"])
        match kind:
            case PacketTypes.PUBLISH:
                self._receive_message(body, has_id=flags & 0b110 != 0)
                return paho.MQTT_ERR_SUCCESS
            case PacketTypes.CONNACK:
                self._receive_connack(body)
            case PacketTypes.PUBACK:
                self._resolve(body[:2], _answer(body[2:3], _unpack(kind, body[3:])[0]))
            case PacketTypes.SUBACK | PacketTypes.UNSUBACK:
                self._resolve(body[:2], _answer(body[-1:], _unpack(kind, body[2:])[0]))
            case PacketTypes.DISCONNECT:
                raise ConnectionError(_answer(body[:1], _unpack(kind, body[1:])[0]).reason)
        return self._let_paho_handle()

    def _receive_connack(self, body: bytes) -> None:
        properties, _ = _unpack(PacketTypes.CONNACK, body[2:])
        answer = _answer(body[1:2], properties)
        if answer.code in TRY_ANOTHER_NODE:
            raise ConnectionError(answer.reason)
        if answer.code != 0:
            raise answer.refusal("the login")
        if "job-requests" not in answer.properties:
            raise ConnectionError("it lacks feature level 4; upgrade all nodes to Avocet 0.4.0")
        self._window = asyncio.Semaphore(min(properties.get("ReceiveMaximum", 1024), 1024))
        self._max_size: int = properties.get("MaximumPacketSize", 1 << 28)
        self._handshake_over.set()

    def _receive_message(self, body: bytes, has_id: bool) -> None:
        topic_end = 2 + int.from_bytes(body[:2])
        id_end = topic_end + (2 if has_id else 0)
        properties, payload = _unpack(PacketTypes.PUBLISH, body[id_end:])
        self.on_message(Message(body[2:topic_end].decode(), payload,
                                dict(properties.get("UserProperty", ())),
                                int.from_bytes(body[topic_end:id_end])))

    def _resolve(self, packet_id: bytes, answer: Answer) -> None:
        request = self._requests.pop(int.from_bytes(packet_id))
        del self._request_bytes[int.from_bytes(packet_id)]
        self._window.release()
        if not request.cancelled():
            request.set_result(answer)
