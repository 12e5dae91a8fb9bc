package cli

import (
	"strings"
	"testing"
)

func TestExportInfersTheTypesThatHoldAllValues(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must("", "produce", "t",
		`{"id":9007199254740993,"amount":1,"at":"2027-01-03T01:00:00+01:00","zip":"10115","balance":"-12.50","exact":1,"day":"2027-01-03"}`,
		`{"id":2,"amount":19.99,"at":"2027-01-03 00:02:13.691Z","zip":"01067","balance":"3","exact":0.123456789012345678,"day":"soon"}`,
		`{"note":"late","amount":"free","count":1}`)
	usual := sh.exits(0, "consume t -e -o parquet", "--infer-types makes them").stdout
	checkParquetColumn(t, usual, "amount", "decimal(38, 18) 1 19.99")

	file := sh.exits(0, "consume t -e -o parquet --infer-types --column-types count:int").stdout
	for column, want := range map[string]string{
		"id": "long 9007199254740993 2", "amount": "double 1.0 19.99", "balance": "double -12.5 3.0", "count": "int 1",
		"at":  "timestamptz 2027-01-03T00:00:00.000000Z 2027-01-03T00:02:13.691000Z",
		"zip": "string 10115 01067", "day": "string 2027-01-03 soon", "exact": "decimal(38, 18) 1 0.123456789012345678",
		"_rest": `string {"amount":"free"}`,
	} {
		checkParquetColumn(t, file, column, want)
	}

	sorted := sh.exits(0, "consume t -e -o csv", "--infer-types keeps the order").stdout
	inOrder := sh.exits(0, "consume t -e -o csv --infer-types").stdout
	if !strings.HasPrefix(sorted, "amount,at,balance,") || !strings.Contains(sorted, ",-12.50,") ||
		!strings.HasPrefix(inOrder, "id,amount,at,zip,balance,exact,day,note,count,_kafka_partition") {
		t.Errorf("got\n%s\nand\n%s", sorted, inOrder)
	}
	sh.exits(2, "consume t -o csv --infer-types", "and an end")
}

func TestExportSaysWhatItInfersFromText(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must("1234567890123456789,1.5,1.10,2027-01-03T00:00:00.123456789Z\n2,\"\",1.1,\"\"\n", "produce", "t", "--csv",
		"--columns", "id,amount,version,at")
	file := sh.exits(0, "consume t -e -o parquet --infer-types", `--column-types "version:string"`, `"at" stays text because of`).stdout
	checkParquetColumn(t, file, "id", "string 1234567890123456789 2")
	checkParquetColumn(t, file, "amount", "double 1.5")
	file = sh.exits(0, "consume t -e -o parquet --infer-types --column-types version:string").stdout
	checkParquetColumn(t, file, "version", "string 1.10 1.1")
	if text := sh.exits(0, "consume t -e -o csv --infer-types").stdout; !strings.Contains(text, ",1.10,") {
		t.Error(text)
	}
}
