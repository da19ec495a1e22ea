// Where a connection goes, and whom it trusts. The application's thread decides both, because
// another thread has its own defaults of TLS.
import dns, { type LookupAddress } from 'node:dns';
import { createConnection, isIP, type LookupFunction } from 'node:net';
import tls from 'node:tls';
import { promisify } from 'node:util';
import * as mqtt from 'mqtt';
import { endsWithin } from './waiting';

export const CONNECT_TIMEOUT_MS = 5000;

/** It can be sent to another thread, unless the option `tls` has a function. */
export interface Route {
  url: string;
  mqtt: mqtt.IClientOptions;
  /** Of the URL's host name, in the order in which to try them. */
  addresses?: LookupAddress[];
  /** The CAs that the application's thread trusts by default. */
  defaultCas?: string[];
}

/**
 * Of a name's IP addresses, an attempt begins with the one that has not been first for the longest
 * time. So an address that has hung or timed out comes last in the next attempt.
 */
export class Router {
  /** By host and port: the addresses that have been first, oldest first. */
  readonly #tried = new Map<string, string[]>();

  async route(url: URL, options: mqtt.IClientOptions): Promise<Route> {
    const route: Route = { url: url.href, mqtt: options };
    if (url.protocol === 'mqtts:' || url.protocol === 'wss:') {
      const defaults = { minVersion: tls.DEFAULT_MIN_VERSION, maxVersion: tls.DEFAULT_MAX_VERSION };
      route.mqtt = { ...!('secureProtocol' in options) && defaults, ...options };
      if (!options.ca) route.defaultCas = tls.getCACertificates();
    }
    const isName = !url.hostname.startsWith('[') && !isIP(url.hostname);
    if (isName && !('lookup' in options) && !process.env.MQTTJS_SOCKS_PROXY) {
      route.addresses = await this.#resolve(url);
    }
    return route;
  }

  async #resolve({ host, hostname }: URL): Promise<LookupAddress[]> {
    const lookup = promisify(dns.lookup)(hostname, { all: true });
    if (!await endsWithin(lookup, CONNECT_TIMEOUT_MS)) throw new Error('the DNS lookup timed out');
    const found = await lookup;
    const tried = (this.#tried.get(host) ?? []).filter((ip) => found.some((a) => a.address === ip));
    found.sort((a, b) => tried.indexOf(a.address) - tried.indexOf(b.address));
    this.#tried.set(host, [...tried.filter((ip) => ip !== found[0].address), found[0].address]);
    return found;
  }
}

/** Starts an MQTT client on the calling thread. */
export function dial(route: Route, more: mqtt.IClientOptions): mqtt.MqttClient {
  const options = { ...route.mqtt, ...more, connectTimeout: CONNECT_TIMEOUT_MS };
  // The list lacks the CAs of --use-openssl-ca, so it is used only if the application has set it.
  if (route.defaultCas && route.defaultCas.join() !== tls.getCACertificates().join()) {
    options.ca = route.defaultCas;
  }
  const { addresses } = route;
  if (!addresses) return mqtt.connect(route.url, options);
  const lookup: LookupFunction = (_, { all }, done) => process.nextTick(
    () => all ? done(null, addresses) : done(null, addresses[0].address, addresses[0].family));
  const { protocol, hostname: host, port, username, password } = new URL(route.url);
  if (protocol !== 'mqtt:') {
    return mqtt.connect(route.url, { ...options, ...{ lookup }, wsOptions: { lookup } });
  }
  // For plain TCP, mqtt.connect() does not pass on `lookup`.
  if (username) options.username = decodeURIComponent(username);
  if (password) options.password = decodeURIComponent(password);
  return new mqtt.MqttClient(
    () => createConnection({ host, port: Number(port || 1883), lookup }), options);
}
