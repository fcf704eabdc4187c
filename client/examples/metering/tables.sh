#!/bin/sh
# Declares the tables of the keys in layout.py. Run it as an administrator. BIN can name the binary.
set -eu
table() { "${BIN:-isotherm}" table create "$@"; }

table events --key 'usage/{customer}/{month}/event/{id}' \
    --column feature:text --column units:bigint --column sent:timestamptz --column state:text --column taken:bigint
table counters --key 'usage/{customer}/{month}/used/{period}/{feature}' --column _value:bigint
table months --key 'usage/{customer}/{month}/status' --column _value:text
table invoices --key 'usage/{customer}/{month}/invoice' --column total:numeric --column lines:json
