"""Answers the questions of judges.go with PyIceberg and pyarrow."""

import json
import struct
import sys
import traceback
from decimal import Decimal
from typing import Any
from uuid import UUID

import pyarrow as pa
import pyarrow.parquet as pq
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import NoSuchTableError
from pyiceberg.table import StaticTable


def from_arrow(value: pa.Scalar) -> object:
    """Encodes a scalar. Python's own dates and times have too small a range."""
    if not value.is_valid:
        return None
    if isinstance(value, pa.MapScalar):
        return ["map", *(from_arrow(entry[i]) for entry in value.values for i in (0, 1))]
    if isinstance(value, pa.ListScalar):
        return ["list", *map(from_arrow, value.values)]
    if isinstance(value, pa.StructScalar):
        return {field.name: from_arrow(value[i]) for i, field in enumerate(value.type)}
    if pa.types.is_temporal(value.type):
        return value.value
    return encode(value.as_py())


def encode(value: object) -> object:
    match value:
        case float():
            return ["float", *struct.unpack("q", struct.pack("d", value))]
        case Decimal():
            return ["decimal", format(value, "f")]
        case bytes():
            return ["bytes", value.hex()]
        case UUID():
            return ["bytes", value.hex]
        case list() | tuple():
            return ["list", *map(encode, value)]
        case dict():
            return {name: encode(item) for name, item in value.items()}
        case pa.Table():
            names = value.column_names
            rows = zip(*(map(from_arrow, column) for column in value.columns), strict=True)
            return ["list", *(dict(zip(names, row, strict=True)) for row in rows)]
    return value


def answer(question: dict[str, Any]) -> object:
    if question["Parquet"]:
        return pq.ParquetFile(question["Parquet"]).read()
    catalog = table = None
    try:
        if question["Catalog"]:
            catalog = RestCatalog("lake", **question["Catalog"])
            table = catalog.load_table(tuple(question["Name"].split(".")))
        elif question["Directory"]:
            table = StaticTable.from_metadata(question["Directory"])
    except (NoSuchTableError, FileNotFoundError):
        if not question["Code"]:
            raise
    if question["Code"]:
        variables = {"table": table, "catalog": catalog, "pa": pa}
        exec(question["Code"], variables)  # noqa: S102 (the code is part of a test)
        return variables.get("result")
    assert table is not None
    return table.scan(
        row_filter=question["Filter"] or "true",
        selected_fields=tuple(question["Columns"] or ["*"]),
        snapshot_id=question["Snapshot"] or None,
    ).to_arrow()


def main() -> None:
    answers, sys.stdout = sys.stdout, sys.stderr
    for line in sys.stdin.buffer:
        try:
            text = json.dumps({"Result": encode(answer(json.loads(line)))})
        except Exception:  # noqa: BLE001 (any failure is an answer)
            text = json.dumps({"Error": traceback.format_exc(limit=-6)})
        print(text, file=answers, flush=True)


if __name__ == "__main__":
    main()
