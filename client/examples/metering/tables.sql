-- All keys of a customer begin with usage/{customer}/, so one grant covers them, and one erasure.
-- Days and months are those of UTC.

-- A feature without a row here cannot be used. A null means no limit.
CREATE TABLE IF NOT EXISTS limits (
    customer varchar(256), feature varchar(256),
    per_month bigint CHECK (per_month >= 0), per_day bigint CHECK (per_day >= 0),
    PRIMARY KEY (customer, feature)
) WITH (key = 'usage/{customer}/limits/{feature}');

CREATE TABLE IF NOT EXISTS prices (
    customer varchar(256), feature varchar(256), since date, tiers jsonb NOT NULL,
    PRIMARY KEY (customer, feature, since)
) WITH (key = 'usage/{customer}/prices/{feature}/{since}');

-- A month is closed by setting writes_max to 0.
CREATE TABLE IF NOT EXISTS months (
    customer varchar(256), month text, writes_max bigint, is_expired boolean NOT NULL DEFAULT false,
    PRIMARY KEY (customer, month)
) WITH (key = 'usage/{customer}/months/{month}');

-- An event was sent with its units. It holds `taken` of the limits, and `billed` is on the invoice.
CREATE TABLE IF NOT EXISTS events (
    customer varchar(256) CHECK (customer <> ''), month text, id varchar(256) CHECK (id <> ''),
    feature varchar(256) NOT NULL, sent timestamptz NOT NULL, day date NOT NULL,
    units bigint NOT NULL CHECK (units BETWEEN 0 AND 1000000000000),
    state text NOT NULL, taken bigint NOT NULL, billed bigint NOT NULL CHECK (billed BETWEEN 0 AND 1000000000000),
    refused_by text, remaining bigint, correction bigint NOT NULL DEFAULT 0, writes bigint NOT NULL DEFAULT 1,
    PRIMARY KEY (customer, month, id)
) WITH (key = 'usage/{customer}/events/{month}/{id}');

CREATE COUNTER IF NOT EXISTS monthly ON events (customer, month, feature)
    SUM (taken) MAX limits.per_month WHERE state <> 'refused';
CREATE COUNTER IF NOT EXISTS daily ON events (customer, month, feature, day)
    SUM (taken) MAX limits.per_day, SUM (billed) WHERE state <> 'refused';
CREATE COUNTER IF NOT EXISTS event_writes ON events (customer, month) SUM (writes) MAX months.writes_max;

CREATE TABLE IF NOT EXISTS adjustments (
    customer varchar(256), month text, id varchar(256), amount numeric NOT NULL CHECK (amount = round(amount, 2)),
    PRIMARY KEY (customer, month, id)
) WITH (key = 'usage/{customer}/adjustments/{month}/{id}');

CREATE COUNTER IF NOT EXISTS adjustment_writes ON adjustments (customer, month) COUNT MAX months.writes_max;

CREATE TABLE IF NOT EXISTS invoices (
    customer varchar(256), month text, total numeric NOT NULL, lines jsonb NOT NULL,
    PRIMARY KEY (customer, month)
) WITH (key = 'usage/{customer}/invoices/{month}');
