#!/bin/bash
# Applies the README of the Helm chart to a real API server on loopback. The arguments go to unittest.
set -euo pipefail
cd "$(dirname "$0")/.."

scripts/deps.sh kubernetes openssl || exec scripts/skip.sh "the chart was not applied: Kubernetes or openssl could not be installed"
PATH=$(scripts/deps.sh --dir kubernetes)/bin:$PATH
exec python3 -B deploy/tests/test_procedures.py --verbose "$@"
