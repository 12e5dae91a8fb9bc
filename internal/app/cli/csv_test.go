package cli

import (
	"archive/zip"
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestProduceSaysHowEmptyCellsBecomeNull(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	const table, advice = "id,payment\n1,\n2,\n", "add --null-value ''"
	produce := []string{"produce", "t", "--create", "--csv", "--no-schema", "--key-column", "id"}
	if r := sh.run(table, produce...); r.status != 0 || strings.Count(r.stderr, advice) != 1 {
		t.Error(r.text())
	}
	if r := sh.run(table, append(produce, "--null-value", "")...); r.status != 0 || strings.Contains(r.stderr, advice) {
		t.Error(r.text())
	}
	if got := sh.must("", "consume", "t", "-e"); strings.Count(got, `"payment":""`) != 2 || strings.Count(got, `"payment":null`) != 2 {
		t.Errorf("the topic has %q", got)
	}
}

func TestProduceChecksCSVFilesBeforeItWrites(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1", "-c", "max.message.bytes=2000")
	var table strings.Builder
	table.WriteString("id,name\n")
	for id := range 4998 {
		fmt.Fprintf(&table, "%d,x\n", id)
	}
	good := saved(t, "good.csv", []byte(table.String()))
	produce := []string{"produce", "t", "--csv", "--no-schema", "--key-column", "id"}
	for row, problem := range map[string]string{
		"7,a,b":                          "line 5000 has 3 cells",
		",a":                             `line 5000: the key column "id" has no value`,
		"7," + strings.Repeat(`\`, 1200): "line 5000: the record is longer",
	} {
		bad := saved(t, "bad.csv", []byte(table.String()+row+"\n8,y\n"))
		r := sh.run("", append(produce, "-F", good, "-F", bad)...)
		if r.status != 1 || !strings.Contains(r.stderr, "bad.csv: "+problem) || !strings.HasSuffix(r.stderr, "; nothing was written\n") {
			t.Error(r.text())
		}
	}
	if got := sh.must("", "consume", "t", "-e"); got != "" {
		t.Fatalf("the topic has %.100q", got)
	}
	r := sh.run(table.String()+"7,a,b\n8,y\n", produce...)
	if r.status != 1 || !strings.Contains(r.stderr, "line 5000 has 3 cells") || !strings.Contains(r.stderr, "wrote all earlier rows (4,998 records)") {
		t.Error(r.text())
	}
	sh.must("", append(produce, "-F", good, "-F", saved(t, "other.csv", []byte("name;id\nz;last\n")))...)
	got := sh.must("", "consume", "t", "-e", "-f", `%k=%v\n`)
	if strings.Count(got, "\n") != 2*4998+1 || !strings.HasSuffix(got, `last={"name":"z","id":"last"}`+"\n") {
		t.Errorf("%d records, ending with %q", strings.Count(got, "\n"), got[max(0, len(got)-100):])
	}
}

func TestProduceRecognizesAWorkbook(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	var workbook bytes.Buffer
	archive := zip.NewWriter(&workbook)
	if _, err := archive.Create("xl/workbook.xml"); err != nil || archive.Close() != nil {
		t.Fatal(err)
	}
	file := saved(t, "people.xlsx", workbook.Bytes())
	for _, flags := range [][]string{nil, {"--csv", "--no-schema"}, {"--json"}, {"--key-delimiter", ","}, {"-f", `%k,%v\n`}} {
		r := sh.run("", append([]string{"produce", "t", "-F", file}, flags...)...)
		if r.status != 1 || !strings.Contains(r.stderr, "is a workbook") || !strings.Contains(r.stderr, "save the sheet as CSV") {
			t.Errorf("%v: %s", flags, r.text())
		}
	}
	sh.must("", "produce", "t", "-F", file, "--whole")
	if got := sh.must("", "consume", "t", "-e", "-f", "%v"); got != workbook.String() {
		t.Errorf("the topic has %q", got)
	}
	sh.must("", "produce", "t", "-F", file, "--lenient")
}

func TestProduceWarnsOfRowOfUnits(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t")
	for row, warnings := range map[string]int{
		",kg,€": 1, "text,[m/s2],": 1, ",-,-": 1, ",,%": 1,
		"ann,1,2": 0, "ann,N/A,": 0, "ann,-,-": 0, "ann,heavy,3": 0, "ann,1e3,$5": 0,
	} {
		file := saved(t, "t.csv", []byte("name,weight,price\n"+row+"\nbob,5,\ncy,6,2.50\n"))
		r := sh.run("", "produce", "t", "--csv", "--no-schema", "--file", file)
		if r.status != 0 || strings.Count(r.stderr, "line 2 looks like a row of units") != warnings {
			t.Errorf("%s: %+v", row, r)
		}
	}
}
