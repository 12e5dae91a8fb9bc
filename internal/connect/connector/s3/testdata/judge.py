"""Reads each NAME.parquet in a directory with pyarrow and DuckDB, and compares it with the rows in NAME.json.

Both programs skip data by the statistics in a file. So a filter on the file must select as many rows as the same filter
on a copy in memory.
"""

import json
import math
import pathlib
import struct
import sys

import duckdb
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

MICROS = {"ms": 1000, "us": 1}
OPERATORS = {"<": pc.less, "=": pc.equal, ">": pc.greater}
# Parquet's statistics leave out NaN. DuckDB trusts them unless it is told that there may be NaN.
FILE = "read_parquet($2, can_have_nan = true)"


def notation(value):
    """Returns what a pyarrow scalar stands for."""
    kind = value.type
    if not value.is_valid:
        return None
    if pa.types.is_struct(kind):
        return {name: notation(value[name]) for name in value}
    if pa.types.is_map(kind):
        return {str(entry[0].as_py()): notation(entry[1]) for entry in value.values}
    if pa.types.is_list(kind):
        return [notation(item) for item in value.values]
    if pa.types.is_timestamp(kind):
        return f"{'instant' if kind.tz else 'local'} {value.value * MICROS[kind.unit]}"
    if pa.types.is_time(kind):
        return f"time {value.value * MICROS[kind.unit]}"
    if pa.types.is_date(kind):
        return f"date {value.value}"
    plain = value.as_py()
    if pa.types.is_decimal(kind):
        numerator, denominator = plain.as_integer_ratio()
        return f"decimal {numerator * 10**kind.scale // denominator}e-{kind.scale}"
    if isinstance(plain, float):
        return "float " + ("nan" if math.isnan(plain) else struct.pack(">d", plain).hex())
    if isinstance(plain, bytes):
        return "bytes " + plain.hex()
    return "string " + plain if isinstance(plain, str) else plain


def compare(what, got, want):
    if got != want:
        sys.exit(f"{what}: got {got!r}, want {want!r}")


def compare_rows(what, table, rows):
    compare(f"{what}: columns", sorted(table.column_names), sorted(rows[0]))
    compare(f"{what}: rows", len(table), len(rows))
    for name in table.column_names:
        for value, row in zip(table[name], rows):
            compare(f"{what}: {name}", notation(value), row[name])


def check_pyarrow(path, rows):
    """Returns the number of filters that it has checked."""
    table, filters = pq.read_table(path), 0
    compare_rows(f"{path.stem}: pyarrow", table, rows)
    for field in table.schema:
        if pa.types.is_nested(field.type):
            continue
        for pivot in table[field.name].drop_null()[:2]:
            for symbol, operator in OPERATORS.items():
                got = pq.read_table(path, columns=[field.name], filters=operator(pc.field(field.name), pivot))
                want = table.filter(operator(table[field.name], pivot))
                compare(f"{path.stem}: pyarrow: {field.name} {symbol} {notation(pivot)}", len(got), len(want))
                filters += 1
    return filters


def check_duckdb(db, path, rows):
    """Returns the number of filters that it has checked."""
    db.execute("CREATE OR REPLACE TABLE copy AS SELECT * FROM read_parquet(?, can_have_nan = true)", [str(path)])
    table, filters = pa.table(db.sql("SELECT * FROM copy")), 0
    compare_rows(f"{path.stem}: DuckDB", table, rows)
    for name, kind, *_ in db.sql("DESCRIBE copy").fetchall():
        if pa.types.is_nested(table[name].type):
            continue
        for (pivot,) in db.sql(f"SELECT {name}::VARCHAR FROM copy WHERE {name} IS NOT NULL LIMIT 1").fetchall():
            for symbol in OPERATORS:
                where = f"WHERE {name} {symbol} $1::VARCHAR::{kind}"
                query = f"SELECT (SELECT count(*) FROM {FILE} {where}), (SELECT count(*) FROM copy {where})"
                got, want = db.execute(query, [pivot, str(path)]).fetchall()[0]
                compare(f"{path.stem}: DuckDB: {name} {symbol} {pivot}", got, want)
                filters += 1
    return filters


def main():
    db = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
    db.execute("SET TimeZone = 'America/New_York'")
    files, filters = sorted(pathlib.Path(sys.argv[1]).glob("*.json")), 0
    for name in files:
        path, rows = name.with_suffix(".parquet"), json.loads(name.read_bytes())
        filters += check_pyarrow(path, rows) + check_duckdb(db, path, rows)
    print(f"{len(files)} files are equal, also with {filters} filters")


if __name__ == "__main__":
    main()
