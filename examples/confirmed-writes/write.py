# examples/confirmed-writes/write.py
import sys

from redis import RedisError, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

sentinel = Sentinel([("127.0.0.1", int(sys.argv[1]))], socket_timeout=1)
# Resend nothing after a reconnect.
client = sentinel.master_for("orders", socket_timeout=5, retry=Retry(NoBackoff(), 0))


def write_confirmed(command, replicas):
    pipeline = client.pipeline(transaction=False)  # The default is MULTI.
    pipeline.execute_command(*command).incr("wait-marker")
    try:
        return pipeline.wait(replicas, 2000).execute()[-1] >= replicas
    except RedisError as error:
        print(error, file=sys.stderr)
        return False


print("confirmed" if write_confirmed(sys.argv[2:], 1) else "unknown")
