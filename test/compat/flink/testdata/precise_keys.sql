-- Keys and groups of times that have more digits than they declare.
CREATE TABLE readings (id INT, taken TIMESTAMP(3), fine TIMESTAMP(9), level FLOAT, ratio DOUBLE, n INT, price DECIMAL(10, 3)) WITH (
  'connector' = 'kafka',
  'topic' = 'shop.readings',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'json'
);

CREATE TABLE seconds (taken TIMESTAMP(0), PRIMARY KEY (taken) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka',
  'topic' = 'out.seconds',
  'properties.bootstrap.servers' = 'localhost:9092',
  'key.format' = 'json',
  'value.format' = 'json'
);

CREATE TABLE millis (taken TIMESTAMP(3), n BIGINT, latest TIMESTAMP(9), total DOUBLE, mean DOUBLE, PRIMARY KEY (taken) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka',
  'topic' = 'out.millis',
  'properties.bootstrap.servers' = 'localhost:9092',
  'key.format' = 'json',
  'value.format' = 'json'
);

INSERT INTO seconds SELECT taken FROM readings;

INSERT INTO millis SELECT taken, COUNT(*), MAX(fine), SUM(level), AVG(level) FROM readings GROUP BY taken;
