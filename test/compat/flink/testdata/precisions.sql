-- Times with more digits than they declare, decimals that do not fit, FLOAT, divisions by zero, and numbers in text.
CREATE TABLE readings (id INT, taken TIMESTAMP(3), fine TIMESTAMP(9), level FLOAT, ratio DOUBLE, n INT, price DECIMAL(10, 3)) WITH (
  'connector' = 'kafka',
  'topic' = 'shop.readings',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'json'
);

CREATE TABLE times (id INT, kept TIMESTAMP(3), whole TIMESTAMP(0), usual TIMESTAMP, utc TIMESTAMP_LTZ(1), converted TIMESTAMP(9),
  daily TIME, tenths TIME(1), listed ARRAY<TIMESTAMP(0)>, is_later BOOLEAN) WITH (
  'connector' = 'kafka',
  'topic' = 'out.times',
  'properties.bootstrap.servers' = 'localhost:9092',
  'format' = 'json'
);

CREATE TABLE numbers (id INT, level FLOAT, quotient DOUBLE, product FLOAT, wide DOUBLE, scaled DOUBLE, part DOUBLE, rounded DOUBLE,
  chosen DOUBLE, rest DOUBLE, root DOUBLE, negated DOUBLE, is_large BOOLEAN, assigned DECIMAL(4, 2), converted DECIMAL(10, 1)) WITH (
  'connector' = 'kafka',
  'topic' = 'out.numbers',
  'properties.bootstrap.servers' = 'localhost:9092',
  'key.format' = 'json',
  'key.fields' = 'level;quotient;product',
  'value.format' = 'json'
);

CREATE TABLE parsed (id INT, tiny TINYINT, usual INT, big BIGINT, narrow FLOAT, wide DOUBLE) WITH (
  'connector' = 'kafka',
  'topic' = 'out.parsed',
  'properties.bootstrap.servers' = 'localhost:9092',
  'format' = 'json'
);

INSERT INTO parsed
SELECT id, TRY_CAST(s AS TINYINT), TRY_CAST(s AS INT), TRY_CAST(s AS BIGINT), TRY_CAST(s AS FLOAT), TRY_CAST(s AS DOUBLE)
FROM (
  SELECT id, SPLIT_INDEX('1e2| -7.9 |300|3000000000|1.5f|inf|.5|+4.|.|-|1_0|0x10|1.2.3|1e999|9223372036854775808', '|', MOD(id, 15)) AS s
  FROM readings
);

INSERT INTO times
SELECT id, taken, taken, fine, fine, CAST(fine AS TIMESTAMP(4)), CAST(taken AS TIME(3)), CAST(taken AS TIME(3)), ARRAY[taken],
  CAST(taken AS TIME) > TIME '08:00:00'
FROM readings;

INSERT INTO numbers
SELECT id, level, ratio / n, level * 3, level * ratio, level * 1.5, level / n, ROUND(level / 7, 2), COALESCE(level, 0) * 3, MOD(n, 3) / ratio,
  SQRT(ratio), 1 / -ratio, ratio / n > 0, price, CAST(price AS DECIMAL(3, 1))
FROM readings;
