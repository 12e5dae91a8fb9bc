package sql

import (
	"fmt"
	"testing"
)

func TestColumnsOfPlainJSON(t *testing.T) {
	n := start(t)
	for i, c := range []struct {
		records []string
		want    string
	}{
		{[]string{`{"a":1,"b":true}`, `{"a":9.5,"b":null,"c":"x"}`}, "a DECIMAL, b BOOLEAN, c STRING, _key STRING"},
		{[]string{`{"a":1,"b":null,"c":{},"d":[]}`, `{"a":"1"}`}, "a JSON, b JSON, c JSON, d ARRAY<JSON>, _key STRING"},
		{[]string{`{"a":"2027-01-31T10:00:00+01:00","b":"2027-01-31 10:00","c":"2027-01-31"}`, `{"a":"2027-01-31T10:00:00.5Z"}`},
			"a TIMESTAMP_LTZ, b TIMESTAMP, c DATE, _key STRING"},
		{[]string{`{"a":"2027-01-31","b":"2027-01-31T10:00Z","c":"2027-02-30"}`, `{"a":"soon","b":"2027-01-31T10:00"}`},
			"a STRING, b STRING, c STRING, _key STRING"},
		{[]string{`{"r":{"x":[{"y":1}]}}`, `{"r":{"z":"a"}}`}, "r ROW<x ARRAY<ROW<y DECIMAL>>, z STRING>, _key STRING"},
		{[]string{`7 => 1`, `8 => 2.5`}, "_value DECIMAL, _key DECIMAL"},
		{[]string{`7 => a line`, `x => 2`}, "_value STRING, _key STRING"},
		{[]string{`{"id":1} => [1]`}, "_value ARRAY<DECIMAL>, _key ROW<id DECIMAL>"},
		{[]string{"\xff\x01 => \xfe"}, "_value BYTES, _key BYTES"},
	} {
		topic := fmt.Sprint("t", i)
		n.topic(topic, "", c.records...)
		n.checkTypes(topic, c.want)
	}
}

func TestMisfits(t *testing.T) {
	n := start(t)
	n.topic("t", "", withUnsampled(`{"a":1,"b":1}`, `{"a":"secret","b":2}`)...)
	n.topic("broken", "", `{"a":1}`, `{"a":2`, `k => `, `{"a":0}`)
	n.check(
		outcome{script: "SELECT SUM(a) FROM t", err: "offset 5000 of t/0: the column a has the type DECIMAL, but the record has text;"},
		outcome{script: "SELECT SUM(b) FROM t", rows: "10002"},
		outcome{script: tolerant + "SELECT SUM(a), SUM(b) FROM t", rows: "10000 10000", warning: "skipped 1 of the records of t"},
		outcome{script: "SELECT a FROM broken", err: "offset 1 of broken/0: the value is no valid JSON object"},
		outcome{script: "SELECT COUNT(*) FROM broken", rows: "3", warning: "skipped 1 of the records of broken, which are tombstones"},
		outcome{script: "SELECT 1 / a FROM broken WHERE _offset = 3", err: "offset 3 of broken/0: division by zero"},
		outcome{script: tolerant + "SELECT 1 / a FROM broken", rows: "1", warning: "skipped 2 of"},
		outcome{script: "CREATE TEMPORARY TABLE t (B2 STRING); SELECT COUNT(B2) FROM t", rows: "0", warning: "check its spelling"},
	)
}

func TestDeclarationsAddUp(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"a":"1","b":"2","r":{"x":"3","y":"4"}}`, `{"a":"1","b":"5","r":{"x":"6","y":"7"}}`)
	n.topic("T", "", `{"a":"x"}`)
	const declare = "CREATE TEMPORARY TABLE t "
	n.check(
		outcome{script: declare + "(a INT);" + declare + "(b INT); SELECT a + b FROM t", rows: "3; 6"},
		outcome{script: declare + "(a INT);" + declare + "(A STRING); SELECT a || b FROM t", rows: "12; 15"},
		outcome{script: declare + "(r ROW<x INT>);" + declare + "(r ROW<y INT>); SELECT r.x + r.y FROM t", rows: "13; 7"},
		outcome{script: declare + "(c AS a || '!');" + declare + "(PRIMARY KEY (c));" + declare + "(b INT); SELECT c, -b FROM t", rows: "1! -5"},
		outcome{script: declare + "(PRIMARY KEY (a));" + declare + "WITH ('read' = 'stream'); SELECT b FROM t", rows: "2; 5"},
		outcome{script: declare + "WITH ('read' = 'stream');" + declare + "(PRIMARY KEY (a)); SELECT b FROM t", rows: "5"},
		outcome{script: declare + "(a INT, a STRING)", err: "declared twice"},
		outcome{script: declare + "(a INT); SELECT a FROM T", rows: "x"},
	)
}

func TestGroupByRejectsANameWithTwoMeanings(t *testing.T) {
	n := start(t)
	n.topic("ev", "", `{"at":"2027-01-31 10:05","n":1}`, `{"at":"2027-01-31 10:10","n":1}`)
	const hourly = "SELECT EXTRACT(HOUR FROM at) AS at, COUNT(*) FROM ev GROUP BY "
	n.check(
		outcome{script: hourly + "at", err: "write its position 1 or its expression; for the column, write ev.at"},
		outcome{script: hourly + "n, AT", err: "is ambiguous in GROUP BY"},
		outcome{script: "SELECT FLOOR(at TO HOUR) AS at, COUNT(*) FROM ev e GROUP BY at", err: "write e.at"},
		outcome{script: hourly + "1", rows: "10 2"},
		outcome{script: hourly + "EXTRACT(HOUR FROM at)", rows: "10 2"},
		outcome{script: hourly + "ev.at", rows: "10 1; 10 1"},
		outcome{script: "SELECT n + 1 AS m, COUNT(*) FROM ev GROUP BY m", rows: "2 2"},
		outcome{script: "SELECT n AS n, COUNT(*) FROM ev GROUP BY n", rows: "1 2"},
		outcome{script: "SELECT n + 1 AS n, n AS m FROM ev GROUP BY n", rows: "2 1"},
		outcome{script: "SELECT SUM(n) AS n FROM ev GROUP BY n", rows: "2"},
	)
}

func TestConstantInABranchFailsOnlyIfItIsTaken(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"a":1}`, `{"a":2}`)
	n.check(
		outcome{script: "SELECT CASE WHEN 1=0 THEN 1/0 ELSE 1 END", rows: "1"},
		outcome{script: "SELECT CASE 1 WHEN 1 THEN 2 WHEN 1/0 THEN 3 ELSE ABS(1/0) + 1 END", rows: "2"},
		outcome{script: "SELECT CASE WHEN FALSE THEN CASE WHEN TRUE THEN 1/0 END ELSE 1 END", rows: "1"},
		outcome{script: "SELECT 'a' LIKE CASE WHEN TRUE THEN 'a%' ELSE CAST(1/0 AS STRING) END", rows: "true"},
		outcome{script: "SELECT COALESCE(a, 1/0) FROM t", rows: "1; 2"},
		outcome{script: "SELECT CASE WHEN a > 2 THEN CAST('x' AS INT) ELSE a END FROM t", rows: "1; 2"},
		outcome{script: "SELECT CASE WHEN COUNT(*) = 0 THEN 1/0 ELSE 7 END FROM t", rows: "7"},
		outcome{script: "SELECT CASE WHEN a = 2 THEN 1/0 END FROM t", err: "offset 1 of t/0: division by zero"},
		outcome{script: tolerant + "SELECT CASE WHEN 1=1 THEN 1/0 END FROM t", err: "division by zero"},
		outcome{script: tolerant + "SELECT COALESCE(a, 1), a + 1/0 FROM t", err: "division by zero"},
	)
}
