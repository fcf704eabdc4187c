"""A Parquet file of DuckDB passes through a cluster, and DuckDB reads the same rows back."""

import subprocess
import unittest
from contextlib import closing

import duckdb
from harness.cluster import Cluster
from local import ANSWER_MAX_S, Shell, new_cluster

EVENTS = """CREATE TABLE events AS SELECT n, md5(n::TEXT)::UUID id, n % 3 = 0 paid,
    (nullif(n, 7) * 1234567890123.4567::DECIMAL(24, 4))::DECIMAL(38, 4) amount, DATE '1969-12-01' + n::INT due,
    TIMESTAMP '2026-03-01' + to_microseconds(n * 1000001) seen, {'qty': n % 5, 'tags': ['a']} item
    FROM range(2000) r(n)"""


def save(cluster: Cluster, name: str, *args: str) -> int:
    """Runs a command with its output in a file, and returns the exit code."""
    with (cluster.dir / name).open("wb") as out:
        argv = [str(cluster.binary), *args]
        return subprocess.run(argv, env=cluster.env, stdout=out, timeout=ANSWER_MAX_S, check=False).returncode


class Parquet(unittest.TestCase):
    def test_both_directions(self) -> None:
        with new_cluster(1) as cluster, closing(Shell(cluster)) as shell, duckdb.connect() as db:
            db.execute(f"{EVENTS}; COPY events TO '{cluster.dir}/in.parquet'; SET file_search_path = '{cluster.dir}'")
            flags = ["--record", "--key", "id", "--prefix", "events/", "--ttl", "1h"]
            cluster.run("import", cluster.dir / "in.parquet", *flags)
            totals = "SELECT paid, count(amount), sum(amount), sum(item.qty) FROM events GROUP BY paid ORDER BY paid"
            self.assertEqual(list(map(tuple, shell.ask(totals).rows)), db.sql(totals).fetchall())

            rows = "SELECT n, id::TEXT AS id, paid, amount, due, seen FROM events ORDER BY n"
            self.assertEqual(save(cluster, "out.parquet", "sql", "-o", "parquet", rows), 0)
            self.assertEqual(db.sql("FROM 'out.parquet'").types, db.sql(rows).types)
            self.assertEqual(db.sql("FROM 'out.parquet'").fetchall(), db.sql(rows).fetchall())

            self.assertNotEqual(save(cluster, "failed", "sql", "-o", "parquet", "SELECT amuont FROM events"), 0)
            self.assertEqual((cluster.dir / "failed").read_bytes(), b"")

            self.assertEqual(save(cluster, "a.parquet", "export", "--format", "parquet", "--prefix", "events/"), 0)
            cluster.run("import", cluster.dir / "a.parquet", "--prefix", "copy/")
            self.assertEqual(save(cluster, "b.parquet", "export", "--format", "parquet", "--prefix", "copy/"), 0)
            same = """SELECT count(*) FROM 'a.parquet' a JOIN 'b.parquet' b
                ON b.key = 'copy/' || a.key AND a.value = b.value AND a.expires_at = b.expires_at"""
            self.assertEqual(db.sql(same).fetchall(), [(2000,)])
