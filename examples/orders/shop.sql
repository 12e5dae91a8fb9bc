-- The shop of docs/tutorials/pipeline.md.
CREATE TABLE customers (
    id           int PRIMARY KEY,
    name         text NOT NULL,
    credit_limit numeric(9,2) -- for a single order; NULL means no limit
);
CREATE TABLE orders (
    id          serial PRIMARY KEY,
    customer_id int NOT NULL REFERENCES customers,
    total       numeric(9,2) NOT NULL,
    placed      timestamptz NOT NULL DEFAULT now()
);
CREATE PUBLICATION dbz_publication FOR TABLE customers, orders;

INSERT INTO customers VALUES (1, 'Ann', 500), (2, 'Bob', 50);
INSERT INTO orders (customer_id, total) VALUES (1, 120), (2, 19.95);
