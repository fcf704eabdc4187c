// What a client needs for a cluster with certificates.

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { type ChannelCredentials, credentials as grpc } from '@grpc/grpc-js';

/** The content of a PEM file. */
type Pem = Uint8Array | string;

/** The certificate of the authority, with a token or with a certificate and its key. */
export type Credentials = { ca: Pem; token: string } | { ca: Pem; certificate: Pem; key: Pem };

/** Reads what `isotherm cert create-client` or `isotherm token create --out` has written. */
export function credentialsFromDir(directory: string): Credentials {
  const read = (name: string) => readFileSync(join(directory, name));
  const ca = read('ca.crt');
  if (existsSync(join(directory, 'tls.crt'))) return { ca, certificate: read('tls.crt'), key: read('tls.key') };
  if (existsSync(join(directory, 'token'))) return { ca, token: read('token').toString().trim() };
  throw new Error(`${directory} has neither tls.crt nor token: see \`isotherm token create --out\``);
}

/** Secures the connections to a host, which is a name or an IP address. */
export type Tls = (host: string) => ChannelCredentials;

export function secure(credentials: Credentials | undefined): { tls: Tls; token?: string } {
  if (credentials === undefined) return { tls: () => grpc.createInsecure() };
  if (typeof credentials !== 'object') {
    throw new TypeError('credentials must be an object: use credentialsFromDir for a directory');
  }
  const { ca, certificate, key, token }: Partial<{ ca: Pem; certificate: Pem; key: Pem; token: string }> = credentials;
  if ((certificate === undefined) !== (key === undefined) || (certificate === undefined) === (token === undefined)) {
    throw new RangeError('give either a token, or a certificate and its key');
  }
  if (token === undefined) return { tls: tls(pem(ca, 'ca'), pem(key, 'key'), pem(certificate, 'certificate')) };
  if (!/^[!-~]+$/.test(token)) {
    throw new RangeError('the token is empty, or has spaces or line breaks: give only what `token create` printed');
  }
  return { tls: tls(pem(ca, 'ca')), token };
}

function tls(ca: Buffer, key?: Buffer, certificate?: Buffer): Tls {
  // A damaged key should throw when the client is created.
  grpc.createSsl(ca, key, certificate);
  return (host) =>
    grpc.createSsl(ca, key, certificate, {
      // The first argument is the server name of the handshake, which for an IP address is a placeholder.
      checkServerIdentity: (_: string, peer: PeerCertificate) => checkServerIdentity(host, peer),
    });
}

function pem(content: Pem | undefined, name: string): Buffer {
  const bytes = Buffer.from(content ?? '');
  if (!bytes.includes('-----BEGIN ')) throw new RangeError(`${name} must be the content of a PEM file, not its path`);
  return bytes;
}
