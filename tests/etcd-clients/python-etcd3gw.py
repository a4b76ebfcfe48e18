"""OpenStack's client. It uses the JSON gateway, sends lease ids as numbers, and parses each HTTP chunk of a watch as one message."""
import sys
from itertools import islice
from urllib.parse import urlparse

from etcd3gw.client import Etcd3Client

address = urlparse(sys.argv[1])
client = Etcd3Client(host=address.hostname, port=address.port, api_path="/v3/")

print(client.put("gw/a", "1"), client.create("gw/a", "2"), client.create("gw/b", b"\x00\xff"))
print(client.replace("gw/a", "1", "2"), client.replace("gw/a", "1", "3"), client.get("gw/a", metadata=True))
print(client.get_prefix("gw/", sort_order="descend", sort_target="mod"))

lease = client.lease(ttl=600)
print(client.put("gw/leased", "x", lease=lease), lease.keys(), lease.refresh(), lease.ttl() > 0)
print(lease.revoke(), client.get("gw/leased"), lease.refresh())

lock, rival = client.lock("job", ttl=600), client.lock("job", ttl=600)
print(lock.acquire(), rival.acquire(), lock.is_acquired(), lock.refresh())
print(lock.release(), rival.acquire(), lock.is_acquired(), rival.release())

events, cancel = client.watch_prefix("gw/", start_revision=2)
print(client.delete("gw/a"), client.delete_prefix("gw/"))
print([(event.get("type"), event["kv"]["key"], event["kv"]["mod_revision"]) for event in islice(events, 7)])
cancel()
