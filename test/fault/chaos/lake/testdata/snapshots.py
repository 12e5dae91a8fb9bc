"""Looks for a key with two rows in each snapshot. A scan of each would be slow, so this reads every file only once."""

from collections import Counter
from functools import cache
from typing import Any

import pyarrow.parquet as pq
from pyiceberg.manifest import DataFileContent, ManifestFile
from pyiceberg.table import Table
from pyiceberg.table.snapshots import Snapshot


class History:
    """The snapshots of a table that have been checked."""

    def __init__(self, table: Table) -> None:
        self.io = table.io
        self.counts: Counter[str] = Counter()
        self.files = cache(self.read_manifest)
        self.rows = cache(self.read_rows)

    def read_manifest(self, manifest: ManifestFile) -> list[tuple[DataFileContent, str]]:
        return [(e.data_file.content, e.data_file.file_path) for e in manifest.fetch_manifest_entry(self.io)]

    def read_rows(self, path: str, *columns: str) -> list[dict[str, Any]]:
        with self.io.new_input(path).open() as file:
            return list(pq.ParquetFile(file).read(list(columns)).to_pylist())

    def keys(self, snapshot: Snapshot) -> Counter[int]:
        rows, deleted = [], set()
        for manifest in snapshot.manifests(self.io):
            for content, path in self.files(manifest):
                if content == DataFileContent.DATA:
                    rows += [((path, i), row["n"]) for i, row in enumerate(self.rows(path, "n"))]
                else:
                    deleted |= {(row["file_path"], row["pos"]) for row in self.rows(path, "file_path", "pos")}
        return Counter(key for position, key in rows if position not in deleted)

    def advance(self, table: Table) -> dict[str, int]:
        for snapshot in sorted(table.snapshots(), key=lambda s: s.sequence_number):
            if snapshot.sequence_number <= self.counts["snapshots"]:
                continue
            self.counts["snapshots"] += 1
            assert snapshot.sequence_number == self.counts["snapshots"], "a snapshot has expired unchecked"
            twice = [key for key, count in self.keys(snapshot).items() if count > 1]
            assert not twice, f"{snapshot} repeats the keys {twice}"
            self.counts[kind_of(snapshot)] += 1
        return {**self.counts, "time": table.current_snapshot().timestamp_ms}


def kind_of(snapshot: Snapshot) -> str:
    summary = snapshot.summary
    if summary["gregor.commit"]:
        return "merges" if summary.operation.value == "replace" else "commits"
    return "Spark's rewrites of data" if summary["deleted-data-files"] else "Spark's rewrites of deletes"


histories: dict[str, History] = {}


def check(table: Table) -> dict[str, int]:
    """Returns how many snapshots of each kind the table has had, and the time of the last."""
    return histories.setdefault(table.location(), History(table)).advance(table)
