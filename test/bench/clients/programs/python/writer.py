"""Writes keys sequentially. Prints `+NUMBER` for each acknowledged write and `-MESSAGE` for each error."""

import os
import time

from redis.sentinel import Sentinel

addresses = [address.split(":") for address in os.environ["SENTINELS"].split(",")]
sentinel = Sentinel([(host, int(port)) for host, port in addresses])
client = sentinel.master_for(os.environ["MASTER"])
number = 0
while True:
    try:
        client.set(os.environ["PREFIX"] + str(number), "1")
        print(f"+{number}", flush=True)
    except Exception as error:
        print("-" + type(error).__name__ + ": " + str(error).split("\n")[0], flush=True)
    number += 1
    time.sleep(0.05)
