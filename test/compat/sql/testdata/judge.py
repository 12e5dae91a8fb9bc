"""Runs SQL in one DuckDB database. Each line of input is a JSON string with a script, and gets one line with its rows or its error."""

import json
import sys

import duckdb


def main() -> None:
    database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
    # The optimizer lets rows pass a filter that is NULL, as TRY_CAST(big AS BIGINT) <> 1 is for a large number.
    database.execute("PRAGMA disable_optimizer")
    for line in sys.stdin:
        answer: dict[str, object]
        try:
            answer = {"rows": database.execute(json.loads(line)).fetchall()}
        except duckdb.Error as error:
            answer = {"error": str(error)}
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main()
