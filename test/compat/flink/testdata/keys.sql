-- Change events whose keys are their customers, or that have none, and upserts whose keys have several encodings.
CREATE TABLE shared (customer INT, cents BIGINT) WITH (
  'connector' = 'kafka',
  'topic' = 'db.shared',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'debezium-json'
);

CREATE TABLE keyed (id INT, customer INT, cents BIGINT, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'kafka',
  'topic' = 'db.shared',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'debezium-json'
);

CREATE TABLE keyless (customer INT, cents BIGINT) WITH (
  'connector' = 'kafka',
  'topic' = 'db.keyless',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'debezium-json'
);

CREATE TABLE mixed (id INT, customer INT, cents BIGINT, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka',
  'topic' = 'shop.mixed',
  'properties.bootstrap.servers' = 'localhost:9092',
  'key.format' = 'json',
  'value.format' = 'json'
);

CREATE TABLE totals (origin INT, customer INT, n BIGINT, cents BIGINT, PRIMARY KEY (origin, customer) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka',
  'topic' = 'out.totals',
  'properties.bootstrap.servers' = 'localhost:9092',
  'key.format' = 'json',
  'value.format' = 'json'
);

CREATE TABLE copied (id INT, cents BIGINT, PRIMARY KEY (id) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka',
  'topic' = 'out.copied',
  'properties.bootstrap.servers' = 'localhost:9092',
  'key.format' = 'json',
  'value.format' = 'json'
);

EXECUTE STATEMENT SET BEGIN
INSERT INTO totals SELECT origin, customer, COUNT(*), SUM(cents) FROM (
  SELECT 1 AS origin, customer, cents FROM shared
  UNION ALL SELECT 2, customer, cents FROM keyless
  UNION ALL SELECT 3, customer, cents FROM mixed) AS everything
GROUP BY origin, customer;
INSERT INTO copied SELECT id, cents FROM keyed;
END;
