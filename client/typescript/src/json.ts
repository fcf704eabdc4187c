// JSON whose numbers keep all their digits. The parser of Node.js 20 rounds them to 53 bits.

import Big from 'big.js';
import { isInteger, parse, stringify } from 'lossless-json';

/** An exact decimal of big.js. It is strict: it takes no `number`, and throws instead of becoming a rounded one. */
export const Decimal = Big();
export type Decimal = Big;
Decimal.strict = true;
// All numbers of SQL are printed without an exponent.
Decimal.NE = -400;
Decimal.PE = 400;

const DECIMALS = [{ test: (value: unknown) => value instanceof Decimal, stringify: String }];

export function toJson(value: unknown): string | undefined {
  return stringify(value, refuseLoss, undefined, DECIMALS);
}

/** Throws for what would otherwise be stored as something else. */
function refuseLoss(_: string, value: unknown): unknown {
  if (typeof value === 'number' && !Number.isFinite(value)) {
    throw new RangeError(`${value} cannot be stored as JSON: use null or text instead`);
  }
  if (value instanceof Map || value instanceof Set || value instanceof Promise || ArrayBuffer.isView(value)) {
    const advice = 'convert it to text, a number, an array or a plain object';
    throw new TypeError(`${value.constructor.name} cannot be stored as JSON: ${advice}`);
  }
  return value;
}

export function fromJson(text: string): unknown {
  return parse(text, undefined, { parseNumber, onDuplicateKey: ({ newValue }) => newValue });
}

function parseNumber(digits: string): number | bigint | Decimal {
  const number = Number(digits);
  if (isInteger(digits)) return Number.isSafeInteger(number) ? number : BigInt(digits);
  const exact = new Decimal(digits);
  return Number.isFinite(number) && exact.eq(String(number)) ? number : exact;
}
