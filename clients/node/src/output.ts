import { type Packet, writeToStream } from 'mqtt-packet';
import type { Message } from './connection';

const CHUNK_BYTES = 64 << 10;
const MQTT_5 = { protocolVersion: 5 };
const PUBLISH_QOS_1 = 0x32;
const RETAIN = 0x01;
const EXPIRY = 0x02;
const CORRELATION_DATA = 0x09;
const USER_PROPERTY = 0x26;

const sizeOfLength = (length: number): number =>
  length < 0x80 ? 1 : 1 + sizeOfLength(length >> 7);

export const userPropertiesOf = ({ properties, keepS }: Message): Message['properties'] =>
  keepS ? { ...properties, 'retained-expiry': String(keepS) } : properties;

/** Collects packets for one write. mqtt.js would pass a dozen pieces of each to the socket. */
export class Output {
  #chunk = Buffer.alloc(0);
  #start = 0;
  #end = 0;

  constructor(private readonly send: (bytes: Buffer) => void) {}

  /** Throws if the packet cannot be encoded. */
  add(packet: Packet): void {
    writeToStream(packet, this as unknown as NodeJS.WritableStream, MQTT_5);
  }

  /** Adds a PUBLISH at QoS 1, for which mqtt-packet needs several times as long. */
  addPublish(packetId: number, message: Message): void {
    const { topic, payload, correlation, keepS, expiryS } = message;
    const properties = userPropertiesOf(message);
    let propertyBytes = correlation === undefined ? 0 : 3 + correlation.length;
    if (expiryS) propertyBytes += 5;
    for (const name in properties) {
      propertyBytes += 5 + Buffer.byteLength(name) + Buffer.byteLength(properties[name]);
    }
    const headBytes = 4 + Buffer.byteLength(topic) + sizeOfLength(propertyBytes) + propertyBytes;
    this.#reserve(5 + headBytes);
    this.#chunk[this.#end++] = PUBLISH_QOS_1 | (keepS ? RETAIN : 0);
    this.#putLength(headBytes + payload.length);
    this.#putString(topic);
    this.#end = this.#chunk.writeUInt16BE(packetId, this.#end);
    this.#putLength(propertyBytes);
    for (const name in properties) {
      this.#chunk[this.#end++] = USER_PROPERTY;
      this.#putString(name);
      this.#putString(properties[name]);
    }
    if (correlation !== undefined) {
      this.#chunk[this.#end++] = CORRELATION_DATA;
      this.#putString(correlation, 'latin1');
    }
    if (expiryS) {
      this.#chunk[this.#end++] = EXPIRY;
      this.#end = this.#chunk.writeUInt32BE(expiryS, this.#end);
    }
    this.write(payload);
  }

  flush(): void {
    if (this.#end > this.#start) this.send(this.#chunk.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }

  /** For the encoder. */
  write(piece: Buffer | string): boolean {
    const bytesMax = typeof piece === 'string' ? 3 * piece.length : piece.length;
    if (bytesMax > CHUNK_BYTES) {
      this.flush();
      this.send(typeof piece === 'string' ? Buffer.from(piece) : piece);
      return true;
    }
    this.#reserve(bytesMax);
    if (typeof piece === 'string') {
      this.#end += this.#chunk.write(piece, this.#end);
    } else {
      this.#chunk.set(piece, this.#end);
      this.#end += piece.length;
    }
    return true;
  }

  /** For the encoder. */
  destroy(error: Error): never {
    throw error;
  }

  #reserve(bytes: number): void {
    if (bytes <= this.#chunk.length - this.#end) return;
    this.flush();
    // The socket may still hold the last one.
    this.#chunk = Buffer.allocUnsafe(Math.max(bytes, CHUNK_BYTES));
    this.#start = this.#end = 0;
  }

  #putLength(length: number): void {
    for (; length >= 0x80; length >>= 7) this.#chunk[this.#end++] = length & 0x7f | 0x80;
    this.#chunk[this.#end++] = length;
  }

  #putString(text: string, encoding?: BufferEncoding): void {
    const bytes = this.#chunk.write(text, this.#end + 2, encoding);
    this.#end = this.#chunk.writeUInt16BE(bytes, this.#end) + bytes;
  }
}
