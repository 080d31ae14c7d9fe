/** The commands blocked by CLIENT PAUSE WRITE that checks are likely to use. Not a complete list. */
const WRITE_COMMANDS: ReadonlySet<string> = new Set(
  (
    "APPEND DECR DECRBY DEL EVAL EVALSHA EXPIRE FCALL GETDEL GETEX GETSET HDEL HINCRBY HMSET HSET INCR INCRBY " +
    "INCRBYFLOAT LPOP LPUSH LSET LTRIM MSET PERSIST PEXPIRE PFADD PSETEX PUBLISH RENAME RPOP RPUSH SADD SET " +
    "SETEX SETNX SETRANGE SPOP SREM UNLINK XADD XTRIM ZADD ZINCRBY ZREM"
  ).split(" "),
);

/** Whether CLIENT PAUSE WRITE blocks the command. */
export function isWriteCommand(name: string): boolean {
  return WRITE_COMMANDS.has(name.toUpperCase());
}
