import { type IPublishPacket, type Packet, parser } from 'mqtt-packet';

const PUBLISH_QOS_1 = 0x32;
const PUBACK = 0x40;
const USER_PROPERTY = 0x26;

/** The position after the variable byte integer at `at`. Beyond the bytes if it is incomplete. */
function endOfLength(bytes: Buffer, at: number): number {
  while (bytes[at] >= 0x80) at++;
  return at + 1;
}

function lengthIn(bytes: Buffer, start: number, end: number): number {
  if (end - start > 4) throw new Error('the node has sent a malformed packet');
  let length = 0;
  while (end > start) length = length << 7 | bytes[--end] & 0x7f;
  return length;
}

const endOfString = (bytes: Buffer, at: number) => at + 2 + (bytes[at] << 8 | bytes[at + 1]);

/** Returns nothing unless it is well-formed, and has only user properties with distinct names. */
function decodeJob(bytes: Buffer, start: number, end: number): IPublishPacket | undefined {
  const topicEnd = endOfString(bytes, start);
  let at = endOfLength(bytes, topicEnd + 2);
  const payloadStart = at + lengthIn(bytes, topicEnd + 2, at);
  const userProperties = Object.create(null) as Record<string, string>;
  if (payloadStart > end) return undefined;
  while (at < payloadStart && bytes[at] === USER_PROPERTY) {
    const nameEnd = endOfString(bytes, at + 1);
    const name = bytes.toString('utf8', at + 3, nameEnd);
    if (name in userProperties) return undefined;
    at = endOfString(bytes, nameEnd);
    userProperties[name] = bytes.toString('utf8', nameEnd + 2, at);
  }
  return at !== payloadStart ? undefined : {
    cmd: 'publish',
    qos: 1,
    dup: false,
    retain: false,
    messageId: bytes.readUInt16BE(topicEnd),
    topic: bytes.toString('utf8', start + 2, topicEnd),
    payload: bytes.subarray(payloadStart, end),
    properties: { userProperties },
  };
}

/**
 * Splits a connection's bytes into packets. It decodes plain PUBACKs and jobs itself, because
 * mqtt.js needs several times as long for them. All other packets go to its parser.
 */
export class Input {
  readonly #parser = parser({ protocolVersion: 5 });
  /** The start of a packet, which is joined only once it is complete. */
  readonly #pieces: Buffer[] = [];
  #missingBytes = 0;

  constructor(private readonly receive: (packet: Packet) => void) {
    this.#parser.on('packet', receive); // without a listener, its error is thrown
  }

  /** Throws if a packet is malformed. */
  add(bytes: Buffer): void {
    if (this.#pieces.length > 0) {
      this.#pieces.push(bytes);
      this.#missingBytes -= bytes.length;
      if (this.#missingBytes > 0) return;
      bytes = Buffer.concat(this.#pieces.splice(0));
    }
    for (let at = 0; at < bytes.length;) {
      const start = endOfLength(bytes, at + 1);
      const end = start + lengthIn(bytes, at + 1, start); // too low if the length is incomplete
      if (end > bytes.length) {
        this.#pieces.push(bytes.subarray(at));
        this.#missingBytes = end - bytes.length;
        return;
      }
      this.#decode(bytes, at, start, end);
      at = end;
    }
  }

  #decode(bytes: Buffer, at: number, start: number, end: number): void {
    const size = end - start;
    if (bytes[at] === PUBACK && (size === 2 || size === 3)) {
      const reasonCode = size === 3 ? bytes[start + 2] : 0;
      return this.receive({ cmd: 'puback', messageId: bytes.readUInt16BE(start), reasonCode });
    }
    const job = bytes[at] === PUBLISH_QOS_1 && decodeJob(bytes, start, end);
    if (job) this.receive(job);
    else this.#parser.parse(bytes.subarray(at, end));
  }
}
