"""The client that Debian ships for Python."""
import sys
from itertools import islice
from urllib.parse import urlparse

import etcd3

address = urlparse(sys.argv[1])
client = etcd3.client(host=address.hostname, port=address.port)


def show(found):
    value, meta = found
    if meta is None:
        return (value, None)
    return (value, meta.key, meta.version, meta.create_revision, meta.mod_revision, meta.lease_id)


client.put("python/a", "1")
client.put("python/b", b"\x00\xff")
print(show(client.get("python/a")), show(client.get("python/absent")))
print([show(found) for found in client.get_prefix("python/", sort_order="descend", sort_target="mod")])
print([show(found) for found in client.get_range("python/a", "python/b")])
print([meta.key for _, meta in client.get_prefix("python/", keys_only=True)])
print(client.replace("python/a", "1", "2"), client.replace("python/a", "1", "3"), client.put_if_not_exists("python/a", "4"))
succeeded, responses = client.transaction(
    compare=[client.transactions.value("python/a") == "2", client.transactions.version("python/a") > 1],
    success=[client.transactions.put("python/c", "in"), client.transactions.get("python/a"), client.transactions.delete("python/b")],
    failure=[client.transactions.get("python/b")],
)
print(succeeded, [type(response).__name__ if not isinstance(response, list) else [show(found) for found in response] for response in responses])
print(client.delete("python/a"), client.delete("python/a"), client.delete_prefix("python/").deleted)
try:
    client.compact(10_000)
except Exception as error:  # The library lets errors it does not know pass as they are.
    print(type(error).__name__, getattr(error, "details", lambda: error)())
client.defragment()
print([member.name != "" for member in client.members], list(client.list_alarms()))
print(len(client.status().version.split(".")))

events, cancel = client.watch_prefix("python/", prev_kv=True)
lease = client.lease(3600, lease_id=7)
client.put("python/a", "1", lease=lease)
revision = client.put("python/a", "2", lease=lease).header.revision
print(lease.granted_ttl, lease.remaining_ttl > 0, lease.keys, [answer.TTL for answer in lease.refresh()])
lease.revoke()
print(lease.remaining_ttl, [answer.TTL for answer in lease.refresh()])
for event in islice(events, 3):
    print(type(event).__name__, event.key, event.value, event.mod_revision, event.lease, event.prev_value)
cancel()

print(client.watch_once("python/a", start_revision=revision).value)
client.compact(revision)
try:
    next(client.watch("python/a", start_revision=revision - 1)[0])
except etcd3.exceptions.RevisionCompactedError as error:
    print("compacted", error.compacted_revision)

# This client has locks, and no elections.
with client.lock("python", ttl=3600) as lock:
    print(lock.is_acquired(), client.lock("python").is_acquired(), [answer.TTL for answer in lock.refresh()])
print(lock.is_acquired())
