// Reads the option `tls`. A mistake in it would otherwise look like a cluster that is away.
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type ConnectionOptions, createSecureContext } from 'node:tls';

const PEM = '-----BEGIN';
const CERTIFICATE = /-----BEGIN (TRUSTED |X509 )?CERTIFICATE-----/;

function readCaFile(path: string | URL): ConnectionOptions {
  if (String(path).includes(PEM)) { // not quoted: it may hold a key
    throw new TypeError('tls must be the path of a CA file; give its content as tls: { ca }');
  }
  try {
    const ca = readFileSync(path, 'utf8');
    if (!ca.includes(PEM)) throw new Error('it is not in PEM format');
    if (!CERTIFICATE.test(ca)) throw new Error('it has no certificate');
    new X509Certificate(ca); // throws if it is damaged
    return { ca };
  } catch (cause) {
    throw new TypeError(
      `tls: cannot read CA certificates from '${String(path)}': ${(cause as Error).message}`,
      { cause });
  }
}

/** Throws TypeError. A boolean or an empty value selects the defaults of Node.js. */
export function tlsOptions(tls?: ConnectionOptions | string | URL): ConnectionOptions {
  if (!tls || typeof tls === 'boolean') return {};
  if (typeof tls === 'string' || tls instanceof URL) return readCaFile(tls);
  const kind = Object.prototype.toString.call(tls).slice('[object '.length, -1);
  if (kind !== 'Object' && kind !== 'Module') {
    throw new TypeError(
      `tls must be the path of a CA file or options such as { ca }, not ${kind}`);
  }
  if (tls.secureContext) return tls;
  const cas = [tls.ca || []].flat();
  if (cas.length > 0 && tls.rejectUnauthorized !== false &&
      cas.every((ca) => !CERTIFICATE.test(ca instanceof Uint8Array
        ? Buffer.from(ca).toString() : String(ca)))) {
    throw new TypeError('tls.ca must hold certificates in PEM format; give a path as tls itself');
  }
  try {
    createSecureContext(tls);
  } catch (cause) {
    throw new TypeError(`tls: ${(cause as Error).message}`, { cause });
  }
  return tls;
}
