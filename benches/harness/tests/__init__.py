"""Unit tests of the harness. They start no cluster."""
