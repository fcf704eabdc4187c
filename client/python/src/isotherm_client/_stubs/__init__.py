"""`scripts/package-stubs.sh` generates the modules of this folder."""
