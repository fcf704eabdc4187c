"""The scores of players whose names are UUIDs, and their leaderboard."""

import heapq
import random
import uuid
from collections.abc import Iterator
from typing import TextIO

from harness.cluster import Cluster

TOP_TEN = "SELECT player, sum(points) FROM scores GROUP BY 1 ORDER BY 2 DESC, 1 DESC LIMIT 10"
COUNT = "SELECT count(DISTINCT player) FROM scores"


def write(file: TextIO, count: int) -> Iterator[tuple[int, str]]:
    """Yields the total of each player. Every hundredth has a second row far from the first, so that ranges share groups."""
    rng = random.Random(7)
    for n in range(count):
        player, total = str(uuid.UUID(int=rng.getrandbits(128))), 0
        for game in range(1 if n % 100 else 2):
            points = rng.getrandbits(20)
            total += points
            file.write(f'scores/{game}/{n:09}\t{{"player":"{player}","points":{points}}}\n')
        yield total, player


def fill(cluster: Cluster, count: int) -> list[list[str]]:
    """Imports so many players, and returns the right answer to `TOP_TEN`."""
    path = cluster.dir / "scores.tsv"
    with path.open("w") as file:
        best = heapq.nlargest(10, write(file, count))
    cluster.run("import", path, "--presplit", 8, "--timeout", "60s")
    path.unlink()
    return [[player, str(total)] for total, player in best]
