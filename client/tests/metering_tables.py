"""Declares the tables of the example for metering."""

from isotherm_client import Client, Credentials

from harness.cluster import Cluster
from installed import EXAMPLE


def declare_tables(cluster: Cluster) -> None:
    certs = cluster.env.get("ISOTHERM_CERTS")
    with Client(cluster.nodes()[0]["address"], credentials=Credentials.from_dir(certs) if certs else None) as db:
        db.execute((EXAMPLE / "tables.sql").read_text())
