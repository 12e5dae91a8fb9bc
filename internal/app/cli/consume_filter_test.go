package cli

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const filteredPayments = `{"id":7,"status":"failed","amount":750,"fee":"9.50","ok":false,"at":"2027-01-03T01:00:00Z",` +
	`"card":{"kind":"visa"}}
{"id":8,"status":"paid","amount":20,"fee":"120.00","ok":true,"at":"2027-01-04T05:00:00Z"}
{"id":9,"status":"paid","amount":30,"fee":"3","ok":true,"at":"2027-01-04T06:00:00Z","note":"late"}
`

func shellWithPayments(t *testing.T) *shell {
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must(filteredPayments, "produce", "t")
	return sh
}

func TestFilterMistakesComeWithTheirCorrection(t *testing.T) {
	t.Parallel()
	sh := shellWithPayments(t)
	for _, c := range []struct {
		filter  string
		status  int
		offsets string // that the corrected filter selects
	}{
		{`value.amount > "500"`, 1, "0"},
		{`value.status == "paid" && value.amount > "25"`, 1, "2"},
		{`value.id == "7"`, 1, "0"},
		{`value.id != "7"`, 0, "12"},
		{`value.id in ["7", "9"]`, 1, "02"},
		{`value.ok == "true"`, 1, "12"},
		{`value.fee > 100`, 1, "1"},
		{`value.fee == 9.5`, 1, "0"},
		{`value.fee > "100"`, 0, "1"},
		{`value.at == "2027-01-04"`, 0, "12"},
		{`value.refund == "full"`, 1, ""},
		{`headers["source"] == "web"`, 1, ""},
		{`status=failed`, 1, "0"},
		{`status = paid amount>25`, 1, "2"},
		{`kind:visa`, 1, "0"},
	} {
		r := sh.run("", "consume", "t", "-e", "--where", c.filter)
		_, corrected, _ := strings.Cut(r.stderr, " write ")
		if r.status != c.status || corrected == "" {
			t.Errorf("%s: %+v", c.filter, r)
			continue
		}
		corrected = corrected[:strings.IndexAny(corrected, ";\n")]
		r = sh.run("", "consume", "t", "-e", "-f", "%o", "--where", corrected)
		if r.status != 0 || r.stdout != c.offsets || r.stderr != "" {
			t.Errorf("%s, corrected to %s: %+v", c.filter, corrected, r)
		}
	}
	for _, right := range []string{`value.id == "5" || value.id == 5`, `value.id in ["5", 5]`, `value.id == null`,
		`value.note == "early"`, `value.status == "lost"`, `level=error`, `"status=failed"`} {
		if r := sh.run("", "consume", "t", "-e", "--where", right); r.status != 0 || r.stdout+r.stderr != "" {
			t.Errorf("%s: %+v", right, r)
		}
	}
}

func TestFilterThatAlwaysFailsCommitsNothing(t *testing.T) {
	t.Parallel()
	sh := shellWithPayments(t)
	for _, output := range []string{"text", "csv", "parquet"} {
		for _, filter := range []string{`value.amount > "500"`, `value.stauts == "failed"`, `value.ok && value.idd > 1`} {
			r := sh.run("", "consume", "t", "-e", "-g", "nightly", "-o", output, "--where", filter)
			if r.status != 1 || r.stdout != "" || !strings.Contains(r.stderr, "--lenient to skip") {
				t.Errorf("%s as %s: %+v", filter, output, r)
			}
		}
	}
	unclear := sh.run("", "consume", "t", "-e", "-g", "nightly", "--where", `value.at > "03/01/2027"`)
	if unclear.status != 1 || strings.Contains(unclear.stderr, "--lenient") {
		t.Errorf("an unclear date: %+v", unclear)
	}
	contains(t, sh.run("", "consume", "t", "-e", "-g", "nightly", "-o", "csv", "--where", "value.amount > 500").stdout, "750")

	for i, flags := range [][]string{{"value.refund > 1", "--lenient"}, {`value.note == "early"`}} {
		consume := []string{"consume", "t", "-e", "-g", fmt.Sprint("optional", i)}
		if r := sh.run("", append(append(consume, "--where"), flags...)...); r.status != 0 {
			t.Errorf("%s: %+v", flags, r)
		}
		if rest := sh.must("", consume...); rest != "" {
			t.Errorf("%s did not commit %s", flags, rest)
		}
	}
}

func TestFilterWithoutEndWarnsAndWaitsWithItsCommit(t *testing.T) {
	t.Parallel()
	sh := shellWithPayments(t)
	for _, isOptional := range []bool{false, true} {
		p := sh.process("consume", "t", "-g", "g", "--where", "value.tip > 1")
		harness.Eventually(t, "the command warns", func() bool { return strings.Contains(p.Log(), "commits nothing") })
		if isOptional {
			sh.must("", "produce", "t", `{"tip":5}`)
			harness.Eventually(t, "the record is printed", func() bool { return strings.Contains(p.Log(), `{"tip":5}`) })
		}
		if err := p.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, "the command exits", func() bool { return !p.Running() })
		if succeeded := p.Err() == nil; succeeded != isOptional {
			t.Errorf("the command ended with %v: %s", p.Err(), p.Log())
		}
	}
	if rest := sh.must("", "consume", "t", "-e", "-g", "g"); rest != "" {
		t.Errorf("the group did not commit %s", rest)
	}
}

func TestFilterOnEncodedRecordsNamesDecode(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must(`{"value_base64":"AAAAAAEO"}`, "produce", "t", "--json")
	for filter, status := range map[string]int{`value.id > 1`: 1, `value.s == "x"`: 1, `has(value.id)`: 1, `id=7`: 0} {
		r := sh.run("", "consume", "t", "-e", "--where", filter)
		if r.status != status || !strings.Contains(r.stderr, "--decode schema") {
			t.Errorf("%s: %+v", filter, r)
		}
	}
}

func TestRecipesForCopiesLeaveOutAbortedRecords(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("p"), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for _, value := range []string{"kept", "undone", "kept"} {
		err := errors.Join(producer.BeginTransaction(),
			producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(),
			producer.EndTransaction(t.Context(), value == "kept"))
		if err != nil {
			t.Fatal(err)
		}
	}
	manual, err := os.ReadFile("../../../docs/use/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	recipe := regexp.MustCompile(`gregor consume \w+ ([-\w ]+)[\\|\s]+gregor produce`)
	for _, text := range []string{string(manual), sh.must("", "produce", "--help")} {
		flags := recipe.FindStringSubmatch(text)[1]
		copied := sh.run("", strings.Fields("consume t "+flags)...).stdout
		if !strings.Contains(copied, "kept") || strings.Contains(copied, "undone") {
			t.Errorf("%s copies %s", flags, copied)
		}
	}
}
