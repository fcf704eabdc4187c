"""Carries packets between the TUN devices of zones, because not every kernel has netem.

It is a process of its own, so that no packet waits for the harness. Its arguments are the descriptors of the devices. Each
line of its input sets links, as a JSON list of [from, to, delay in seconds, loss]. It ends with its input.
"""

import heapq
import itertools
import json
import os
import random
import select
import sys
import time
from contextlib import suppress

PACKET_MAX_BYTES, QUEUE_MAX_PACKETS = 2048, 100_000
# The last byte of the destination in an IPv4 header, which is the number of the zone.
ZONE_OFFSET = 19


def route(devices: dict[int, int]) -> None:
    zones = {device: zone for zone, device in devices.items()}
    links: dict[tuple[int, int], tuple[float, float]] = {}
    queue: list[tuple[float, int, int, bytes]] = []
    order, control = itertools.count(), sys.stdin.fileno()
    while True:
        # Unlike poll and epoll, select waits for fractions of a millisecond.
        wait_s = max(queue[0][0] - time.monotonic(), 0) if queue else None
        for ready in select.select([control, *zones], [], [], wait_s)[0]:
            if ready == control:
                if not (line := sys.stdin.readline()):
                    return
                links |= {(source, target): (delay_s, loss) for source, target, delay_s, loss in json.loads(line)}
                print("set", flush=True)
                continue
            packet = os.read(ready, PACKET_MAX_BYTES)
            target, is_ipv4 = packet[ZONE_OFFSET], packet[0] >> 4 == 4
            delay_s, loss = links.get((zones[ready], target), (0, 1))
            if is_ipv4 and random.random() >= loss and len(queue) < QUEUE_MAX_PACKETS:
                heapq.heappush(queue, (time.monotonic() + delay_s, next(order), devices[target], packet))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*heapq.heappop(queue)[2:])


if __name__ == "__main__":
    # A real network does not slow down when the servers are busy.
    with suppress(PermissionError):
        os.nice(-10)
    route(dict(enumerate(map(int, sys.argv[1:]), 1)))
