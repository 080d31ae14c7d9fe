"""Watches a service with py-consul's blocking queries, and prints each response's addresses as a JSON line.

Usage: python3 consul-watch.py PORT SERVICE. py-consul reads the token from CONSUL_HTTP_TOKEN.
"""
import json
import sys
import time

import consul
import requests

client = consul.Consul(host="127.0.0.1", port=int(sys.argv[1]))
index = None
while True:
    try:
        index, entries = client.health.service(sys.argv[2], passing=True, index=index)
    except (requests.RequestException, consul.ConsulException) as error:
        print(error, file=sys.stderr, flush=True)
        time.sleep(0.2)
        continue
    print(json.dumps(["{Address}:{Port}".format(**entry["Service"]) for entry in entries]), flush=True)
