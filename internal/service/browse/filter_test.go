package browse

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const payment = `{"paymentId":9007199254740993, "orderId":"ord_0c1f93","status":"DECLINED","amount":1299.00,
	"note":"a \"b\", }","card":{"scheme":"vis\u0061","last4":"4242"},"items":[{"sku":"x"},{"sku":"y"}],"reason":null}`

func paymentRecord() *kgo.Record {
	return &kgo.Record{Partition: 7, Offset: 12, Timestamp: time.Now(), Key: []byte("merchant-8841"),
		Value: []byte(payment), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("checkout")}}}
}

func TestFilters(t *testing.T) {
	for text, want := range map[string]bool{
		`ord_0c1f93`: true, `ord_0c1f94`: false, `checkout merchant-88 DECLINED`: true, `checkout refund`: false,
		`"checkout merchant"`: false, `"status":"DECLINED"`: true, `"value.status"`: false, `value`: false,
		`value.status == "DECLINED" && value.amount > 500`: true, `value.status == "PAID" || value.amount == 1299`: true,
		`value.paymentId == 9007199254740993`: true, `value.paymentId == 9007199254740992`: false,
		`value.card.scheme == "visa"`: true, `value.note == 'a "b", }'`: true, `value.reason == null`: true,
		`value.items.exists(i, i.sku == "y")`: true, `size(value.card) == 2 && "last4" in value.card`: true,
		`has(value.refund)`: false, `!has(value.refund)`: true, `value.refund != 1`: false,
		`headers["source"] == "checkout" && size > 100`: true, `value.orderId.matches("^ord_[0-9a-f]+$")`: true,
		`key.startsWith("merchant-88") && time > now - duration("1h")`: true,
		`partition == 7 && offset < 12`:                                false, `schema == 0`: true,
	} {
		f, err := ParseFilter(text, nil)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got, _ := f.MatchKafka(t.Context(), paymentRecord()); got != want {
			t.Errorf("%s as %s: got %v", text, f.Kind(), got)
		}
	}
}

func TestMistakesInFiltersAreReported(t *testing.T) {
	for text, want := range map[string]string{
		`value.amount >`: "character 15: the expression is incomplete", `value.status = "X"`: "character 14",
		`value.a == 1 && vlaue.b`: "undeclared reference to 'vlaue'", `size(key)`: "true or false",
		`key.matches(value.a)`: "in quotes", `key.matches("(a|bc){900}")`: "too large",
		`[key+key].all(a, a+a+a+a+a == "")`: "too many additions", strings.Repeat("x", 2000): "limit",
		`value.all(a, value.all(b, value.all(c, true)))`: "nesting",
	} {
		var mistake *FilterError
		if _, err := ParseFilter(text, nil); !errors.As(err, &mistake) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", text, err, want)
		}
	}
	f, _ := ParseFilter(`value.card.lsat4 > 1`, nil)
	_, _ = f.MatchKafka(t.Context(), paymentRecord())
	if missing, _ := f.Failures(); missing["value.card.lsat4"] != 1 {
		t.Errorf("missing fields: %v", missing)
	}
}

func TestWorkOnOneRecordIsLimited(t *testing.T) {
	list := func(element string, n int) string { return "[" + strings.Repeat(element+",", n-1) + element + "]" }
	for text, value := range map[string]string{
		`size(value) > 0`:              list(list("[]", 1000), 1000),
		`value.a.all(i, value.z == 1)`: `{"a":` + list("1", 5000) + `,"b":"` + strings.Repeat("x", 1<<20) + `","z":1}`,
	} {
		f, _ := ParseFilter(text, nil)
		matches, _ := f.MatchKafka(t.Context(), &kgo.Record{Value: []byte(value)})
		if _, failures := f.Failures(); matches || failures["the record is too large for this expression"] != 1 {
			t.Errorf("%s: got %v, with the failures %v", text, matches, failures)
		}
		if matches, _ = f.MatchKafka(t.Context(), &kgo.Record{Value: []byte(`{"a":[1],"z":1}`)}); !matches {
			t.Errorf("%s does not match the next record", text)
		}
	}
}

func FuzzExpressionsOnAnyValue(f *testing.F) {
	for _, seed := range []string{payment, `{"card":`, `{"card":{"a`, `[1,,]`, `{"a":"\`, `{:}`,
		strings.Repeat("[", 9999)} {
		f.Add([]byte(seed))
	}
	filter, err := ParseFilter(`value.card.last4 > 1 || value.exists(k, value[k] == value)`, nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		_, _ = filter.MatchKafka(t.Context(), &kgo.Record{Value: value})
		if _, failures := filter.Failures(); len(failures) > maxFailures {
			t.Fatal(failures)
		}
		Field(value, "card.last4")
	})
}

func BenchmarkFilter(b *testing.B) {
	for _, text := range []string{`ord_ffffff`, `value.amount > 5000`, `value.status == "PAID"`, `value.status != "DECLINED"`,
		`value.refund == "full"`, `value.at > "2028-01-03T04:00"`} {
		f, _ := ParseFilter(text, nil)
		r := &Record{}
		r.Value = []byte(`{"at":"2027-01-03T00:02:13.691Z",` + strings.ReplaceAll(payment[1:], `\u0061`, "a"))
		b.Run(text, func(b *testing.B) {
			for b.Loop() {
				_, _ = f.Match(b.Context(), r)
			}
		})
	}
}
