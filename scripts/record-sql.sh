#!/bin/bash
# The SQL load of record-load.sh: queries over JSON records, by scans and from cached columns, quiet and after writes.
# The loops exist once for each width of a column, so the table has integers of 1, 2, 4 and 8 bytes.
# A second table has events, with ISO times, UUIDs, quoted amounts, doubles and flags.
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
    }' | "$BIN" import - --record --key id --prefix orders/ --overwrite >/dev/null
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

UUID='function uuid(n) { return sprintf("%08x-%04x-4abc-8def-%012x", n * 48271 % 2147483647, n % 65536, n) }'

# events STEP: every STEP-th event. Half of them have keys in the order of their times, and half are under their customers.
events() {
    awk -v rows=$((ROWS / 2)) -v step="$1" "$UUID"' function pick(count) { return int(rand() * count) }
    BEGIN {
        srand(step)
        for (id = 0; id < rows; id += step) {
            second = int(id * 30 * 86400 / rows)
            customer = uuid(int(5000 ^ rand()))
            printf "events/%s\t", id % 2 ? customer "/" uuid(pick(1e9)) : sprintf("n%010d", id)
            printf "{\"ts\":\"2026-03-%02dT%02d:%02d:%02d.%03dZ\",\"customer\":\"%s\",\"user_id\":\"%s\",", 1 + second / 86400,
                second / 3600 % 24, second / 60 % 60, second % 60, pick(1000), customer, uuid(pick(20000))
            # Programs print the fewest digits that give the same double.
            cost = (1 + pick(1e6)) * 0.0001 * 1.19
            for (digits = 15; digits < 17 && sprintf("%." digits "g", cost) + 0 != cost; digits++) continue
            printf "\"units\":%d,\"amount\":\"%d.%02d\",\"cost\":%." digits "g,\"paid\":%s}\n", 1 + pick(1000), pick(1000),
                pick(100), cost, pick(10) ? "true" : "false"
        }
    }' | "$BIN" import - >/dev/null
}

LIST=$(awk "$UUID"' BEGIN { for (n = 0; n < 100; n++) printf "%s\047%s\047", n ? ", " : "", uuid(n * 200) }')
QUERIES="
SELECT date_trunc('hour', ts), sum(units) FROM events GROUP BY 1 ORDER BY 1;
SELECT floor(extract(epoch FROM ts) / 3600) * 3600, sum(units) FROM events GROUP BY 1 ORDER BY 1;
SELECT count(*), sum(units) FROM events WHERE ts >= '2026-03-30T23:00:00Z';
SELECT customer, sum(units) FROM events WHERE ts >= '2026-03-15T00:00:00Z' AND ts < '2026-03-16T00:00:00Z' GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10;
SELECT count(DISTINCT user_id) FROM events;
SELECT count(*), sum(units) FROM events WHERE user_id IN ($LIST);
SELECT sum(amount), sum(cost) FROM events;
SELECT customer, sum(amount), sum(cost), max(ts) FROM events WHERE paid GROUP BY 1 ORDER BY 1;
SELECT (ts AT TIME ZONE 'Europe/Berlin')::DATE, customer, sum(units), arg_max(amount, ts) FROM events GROUP BY ALL LIMIT 100;
SELECT user_id, rank() OVER (ORDER BY sum(units) DESC) FROM events GROUP BY 1 ORDER BY 2;
SELECT customer, sum(sum(units)) OVER (PARTITION BY customer ORDER BY ts::DATE), lag(sum(units)) OVER (PARTITION BY customer ORDER BY ts::DATE)
FROM events GROUP BY customer, ts::DATE ORDER BY 2 DESC LIMIT 100;
WITH c AS (SELECT customer, min(units) AS price, min(ts)::TIMESTAMP AS since FROM events GROUP BY 1)
SELECT c.customer, e.paid, sum(greatest(e.units - 9, 0) * c.price) FROM events e JOIN c USING (customer) WHERE e.ts > c.since GROUP BY ALL;"

totals=(aggregate --prefix events/ --fn "count,sum" --value json:units)
for step in 1 997; do
    events $step
    for _ in 1 2 3 4 5; do
        echo "$QUERIES" | "$BIN" sql
        "$BIN" "${totals[@]}" --group-by json:customer
        "$BIN" "${totals[@]}" --where 'json:units >= 0'
    done >/dev/null
done
echo "$QUERIES" | "$BIN" sql --no-index >/dev/null
