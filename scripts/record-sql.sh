#!/bin/bash
# The SQL load of record-load.sh: queries over JSON records, by scans and from cached columns, quiet and after writes.
# The loops exist once for each width of a column, so the table has integers of 1, 2, 4 and 8 bytes.
#
# Usage: ISOTHERM_META=… record-sql.sh BINARY
set -euo pipefail

BIN=$1
ROWS=${ROWS:-200000}

# records STEP: every STEP-th row of the table.
records() {
    awk -v rows="$ROWS" -v step="$1" 'function pick(count) { return int(rand() * count) }
    BEGIN {
        srand(step)
        print "id,region,state,shop,qty,price,serial,day,note"
        for (id = 0; id < rows; id += step) {
            printf "%d,r%d,s%d,%d,%d,%d.%02d,%d%09d,2026-%02d-%02d,note %d\n", id, pick(5), pick(3), pick(5000), pick(50),
                pick(90000), pick(100), 1 + pick(900), pick(1e9), 1 + pick(12), 1 + pick(28), pick(1e6)
        }
    }' | "$BIN" import - --record --key id --prefix orders/ >/dev/null
}

QUERIES="
SELECT region, state, count(*), sum(price * (1 - qty / 100)), avg(qty), max(price) FROM orders WHERE qty < 3 GROUP BY 1, 2;
SELECT region, state, count(*), sum(price * (1 + qty) - shop), avg(qty), min(day) FROM orders WHERE day < DATE '2026-12-25' GROUP BY 1, 2;
SELECT sum(price * qty), sum(serial) FROM orders WHERE shop BETWEEN 10 AND 900 AND price > 500 AND serial > 2000000000;
SELECT date_trunc('month', day), sum(CASE WHEN qty > shop OR region = 'r1' THEN price ELSE 0 END) FROM orders GROUP BY 1;
SELECT shop, sum(price), sum(qty), sum(serial) FROM orders GROUP BY shop ORDER BY shop;
SELECT _key, price FROM orders ORDER BY price DESC, id LIMIT 10;
SELECT count(*) FROM orders WHERE note LIKE '%123%';
SELECT * FROM orders LIMIT 2000;"

for step in 1 997 101 13; do
    records $step
    for _ in 1 2 3 4 5; do echo "$QUERIES"; done | "$BIN" sql >/dev/null
done
echo "$QUERIES" | "$BIN" sql --no-index >/dev/null
