"""The tables of a quota, and what every driver must see when it records events in them."""

QUOTAS = "CREATE TABLE quotas (customer text, feature text, units bigint NOT NULL, PRIMARY KEY (customer, feature))"
CALLS = """CREATE TABLE calls (customer text, month text, id text, feature varchar(20) NOT NULL,
    units bigint NOT NULL CHECK (units > 0), sent timestamptz NOT NULL DEFAULT now(), tags jsonb,
    PRIMARY KEY (customer, month, id))"""
COUNTER = "CREATE COUNTER used ON calls (customer, month, feature) SUM (units) MAX quotas.units"
# What stands for the counter in PostgreSQL.
TRIGGER = """DO $do$ BEGIN
    CREATE VIEW used AS SELECT customer, month, feature, sum(units)::bigint AS units FROM calls GROUP BY 1, 2, 3;
    CREATE OR REPLACE FUNCTION pg_temp.check_quota() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        PERFORM FROM used JOIN quotas USING (customer, feature) WHERE used.units > quotas.units;
        IF FOUND THEN RAISE check_violation; END IF;
        RETURN NULL;
    END $$;
    CREATE TRIGGER quota AFTER INSERT OR UPDATE ON calls EXECUTE FUNCTION pg_temp.check_quota();
END $do$"""
BILL = """SELECT count(*), sum(units), max(tags->>'region'),
    (SELECT units FROM used WHERE customer = 'acme' AND month = '2026-03' AND feature = 'search') FROM calls"""

# Each program creates the tables, and sets a quota of 100. It then prints a line for each of these steps.
EXPECTED = [
    "1",  # An event of 70 units is stored.
    "0",  # It is repeated with ON CONFLICT DO NOTHING.
    "23505 calls_pkey",  # It is repeated without that.
    "23514",  # An event of 40 units exceeds the quota.
    "10",  # A batch of ten events of 2 units is stored.
    "23514",  # Another one exceeds the quota with its sixth event, so none is stored.
    "11 90 eu 90",  # The bill.
]
