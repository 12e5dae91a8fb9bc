"""Searches the files of a table, which are compressed."""

import gzip
from io import BytesIO

import pyarrow.parquet as pq
from pyiceberg.avro.file import AvroFile
from pyiceberg.table import Table


def has(table: Table, path: str, text: str) -> bool:
    with table.io.new_input(path).open() as file:
        raw = file.read()
    decoded: object = None
    if raw.startswith(b"PAR1"):
        decoded = pq.ParquetFile(BytesIO(raw)).read().to_pylist()
    elif raw.startswith(b"Obj"):
        with AvroFile(table.io.new_input(path)) as records:
            decoded = [flatten(record) for record in records]
    elif raw.startswith(b"\x1f\x8b"):
        decoded = gzip.decompress(raw)
    return text in repr((raw, decoded))


def flatten(value: object) -> object:
    if hasattr(value, "items"):
        return list(value.items())
    if hasattr(value, "__len__") and hasattr(value, "__getitem__") and not isinstance(value, str | bytes):
        return [flatten(value[i]) for i in range(len(value))]
    return value
