"""Answers the questions of engines.go with DuckDB or ClickHouse, which the argument names."""

import json
import os
import sys
import tempfile
import traceback
from collections.abc import Callable
from importlib import resources
from pathlib import Path

Query = Callable[[str], list[dict[str, object]]]


def start_duckdb() -> Query:
    import duckdb

    connection = duckdb.connect(config={"autoinstall_known_extensions": False})
    for name in ("avro", "iceberg"):
        package = Path(str(resources.files(f"duckdb_extension_{name}")))
        connection.load_extension(str(next(package.rglob("*.duckdb_extension"))))
    connection.execute("SET enable_progress_bar = false")

    def query(statement: str) -> list[dict[str, object]]:
        result = connection.sql(statement)
        return [dict(zip(result.columns, row, strict=True)) for row in result.fetchall()]

    return query


def start_clickhouse() -> Query:
    import chdb

    os.chdir(tempfile.gettempdir())  # ClickHouse reads only files below its working directory
    connection = chdb.connect()

    def query(statement: str) -> list[dict[str, object]]:
        return [json.loads(line) for line in connection.query(statement, "JSONEachRow").bytes().splitlines()]

    return query


def main() -> None:
    answers, sys.stdout = sys.stdout, sys.stderr
    query = {"DuckDB": start_duckdb, "ClickHouse": start_clickhouse}[sys.argv[1]]()
    for line in sys.stdin.buffer:
        try:
            text = json.dumps({"Result": ["list", *query(json.loads(line)["Code"])]})
        except Exception:  # noqa: BLE001 (any failure is an answer)
            text = json.dumps({"Error": traceback.format_exc(limit=-6)})
        print(text, file=answers, flush=True)


if __name__ == "__main__":
    main()
