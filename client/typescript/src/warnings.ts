// Emits warnings through `process.emitWarning`.

const REMEMBERED_MAX = 1000;
const shown = new Set<string>();

/** Each message is emitted once, because a server would otherwise log it for every request. */
export function warn(type: 'IsothermSqlWarning' | 'IsothermOptionWarning', code: string, message: string): void {
  if (shown.has(message)) return;
  if (shown.size >= REMEMBERED_MAX) shown.clear();
  shown.add(message);
  process.emitWarning(message, { type, code });
}
