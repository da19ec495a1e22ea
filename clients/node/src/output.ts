import { type Packet, writeToStream } from 'mqtt-packet';

const CHUNK_BYTES = 64 << 10;
const MQTT_5 = { protocolVersion: 5 };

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

  flush(): void {
    if (this.#end > this.#start) this.send(this.#chunk.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }

  /** For the encoder. */
  write(piece: Buffer | string): boolean {
    const bytesMax = typeof piece === 'string' ? 3 * piece.length : piece.length;
    if (bytesMax > this.#chunk.length - this.#end) {
      this.flush();
      if (bytesMax > CHUNK_BYTES) {
        this.send(typeof piece === 'string' ? Buffer.from(piece) : piece);
        return true;
      }
      this.#chunk = Buffer.allocUnsafe(CHUNK_BYTES); // the socket may still hold the last one
      this.#start = this.#end = 0;
    }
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
}
