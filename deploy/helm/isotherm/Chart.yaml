apiVersion: v2
name: isotherm
description: Durable, replicated, range-partitioned key-value store
type: application
version: 0.6.0
appVersion: 0.6.0
# Numbers of pods begin at 1, and pods know theirs.
kubeVersion: ">=1.31.0-0"
