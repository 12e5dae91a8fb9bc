"""Lists, describes and queries the view totals with psycopg, SQLAlchemy and pandas. libpq's variables name the node."""

from datetime import UTC, datetime
from decimal import Decimal

import pandas
import psycopg
import sqlalchemy
from psycopg.types import TypeInfo

COLUMNS = ["customer", "orders", "total", "latest", "_timestamp"]
ANN = ("ann", 2, Decimal("12.50"), datetime(2026, 1, 1, 10, 3, tzinfo=UTC))


def expect(got: object, want: object) -> None:
    assert got == want, f"got {got!r}, want {want!r}"


def with_psycopg() -> None:
    with psycopg.connect() as connection:
        for binary in (False, True):
            cursor = connection.cursor(binary=binary)
            cursor.execute("SELECT table_name FROM information_schema.tables WHERE table_schema = %s ORDER BY 1", ["public"])
            expect(cursor.fetchall(), [("orders",), ("totals",)])
            cursor.execute(
                "SELECT attname FROM pg_attribute WHERE attrelid = %s::regclass AND attnum = ANY(%s) ORDER BY attnum", ["totals", [1, 3]]
            )
            expect(cursor.fetchall(), [("customer",), ("total",)])
            cursor.execute("SELECT * FROM totals WHERE customer = %s AND total > %s AND latest <= %s", ["ann", Decimal(12), ANN[3]])
            expect(cursor.fetchall(), [ANN])
            expect([column.type_display for column in cursor.description or []], ["text", "int8", "numeric(10,2)", "timestamptz"])
        with connection.cursor("named") as named:
            named.execute("SELECT customer FROM totals WHERE orders >= %s ORDER BY 1", [1])
            expect(named.fetchmany(2), [("ann",), ("bob",)])
            expect(named.fetchall(), [("cyd",)])
        expect(getattr(TypeInfo.fetch(connection, "bigint"), "array_oid", None), 1016)


def with_sqlalchemy(engine: sqlalchemy.Engine) -> None:
    inspector = sqlalchemy.inspect(engine)
    expect(inspector.get_schema_names(), ["information_schema", "public"])
    expect(sorted(inspector.get_table_names()), ["orders", "totals"])
    expect(inspector.get_view_names() + inspector.get_materialized_view_names() + inspector.get_sequence_names(), [])
    expect([inspector.has_table(name) for name in ("totals", "hidden")], [True, False])
    metadata = sqlalchemy.MetaData()
    metadata.reflect(engine)
    totals = metadata.tables["totals"]
    expect(totals.columns.keys(), COLUMNS)
    expect([str(column.type) for column in totals.columns], ["TEXT", "BIGINT", "NUMERIC(10, 2)", "TIMESTAMP", "TIMESTAMP"])
    with engine.connect() as connection:
        query = sqlalchemy.select(totals).where(totals.c.orders > 1).order_by(totals.c.total.desc()).limit(5)
        expect([row[:4] for row in connection.execute(query)], [ANN])


def with_pandas(engine: sqlalchemy.Engine) -> None:
    table = pandas.read_sql_table("totals", engine)
    expect(list(table.columns), COLUMNS)
    expect(table["total"].sum(), 49.5)
    query = sqlalchemy.text("SELECT customer, orders FROM totals WHERE total > :least ORDER BY total")
    expect(pandas.read_sql(query, engine, params={"least": 10}).values.tolist(), [["ann", 2], ["cyd", 1]])
    expect(pandas.read_sql("SELECT count(*) FROM totals", engine).to_dict("list"), {"count": [3]})


with_psycopg()
shared = sqlalchemy.create_engine("postgresql+psycopg://")
with_sqlalchemy(shared)
with_pandas(shared)
