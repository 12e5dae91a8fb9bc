package browse

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWordsMatchWhateverTheirEscapesOrCase(t *testing.T) {
	for _, c := range []struct {
		filter, text string
		want         bool
	}{
		{"Zürich", `{"city":"Z\u00fcrich"}`, true},
		{"zürich", `{"city":"Z\u00DCRICH"}`, true},
		{"Zürich", `{"row":"{\"city\":\"Z\\u00fcrich\"}"}`, true},
		{`Z\u00fcrich`, `{"city":"Z\u00fcrich"}`, true},
		{"Zurich", `{"city":"Z\u00fcrich"}`, false},
		{"needle", "a haystack with a NEEDLE in it", true},
		{"NEEDLE hay", "a haystack with a needle in it", true},
		{"needle straw", "a haystack with a needle in it", false},
		{"ΟΔΟΣ", "οδος", true},
		{"a😀b", `"a\ud83d\uDE00b"`, true},
		{"😀", `"\ud83d\ud83d \ude00 \ud83d"`, false},
		{"https://example.com/a", `"https:\/\/example.com\/a"`, true},
		{`"Main Street"`, `"main\u0020street"`, true},
		{`"Main Street"`, `"street main"`, false},
		{`C:\new\table`, `c:\New\table`, true},
		{`C:\new\table`, `"C:\\new\\table"`, true},
		{"end", "\xff\xc3END\\u12\\", true},
	} {
		filter, err := ParseFilter(c.filter, nil)
		if err != nil {
			t.Fatal(err)
		}
		text := []byte(c.text)
		for _, r := range []*kgo.Record{{Value: text}, {Key: text}, {Headers: []kgo.RecordHeader{{Key: "h", Value: text}}}} {
			if got, err := filter.MatchKafka(t.Context(), r); got != c.want || err != nil {
				t.Errorf("%s in %s: got %v and %v", c.filter, c.text, got, err)
			}
		}
	}
}

func TestFoldingEqualsThatOfEachCharacter(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var text []byte
		for range random.IntN(40) {
			limit := int32(0x80)
			if random.IntN(12) == 0 {
				limit = 0x2200
			}
			text = append(text, string(random.Int32N(limit))...)
		}
		want := bytes.Map(func(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }, text)
		if got := appendFolded(nil, text); !bytes.Equal(got, want) {
			t.Fatalf("%q: got %q, want %q", text, got, want)
		}
	}
}

func BenchmarkWords(b *testing.B) {
	for _, city := range []string{"Berlin", "Zürich", `Z\u00fcrich`} {
		b.Run(city, func(b *testing.B) {
			filter, _ := ParseFilter("ord_0c1f93", nil)
			value := fmt.Appendf(nil, `{"orderId":"ord_77ab12","status":"DECLINED","city":"%s",%s"amount":12.5}`,
				city, strings.Repeat(`"note":"Left at the door",`, 8))
			r := fromKafka(&kgo.Record{Key: []byte("merchant-88"), Value: value})
			b.SetBytes(int64(len(value)))
			for b.Loop() {
				_, _ = filter.Match(b.Context(), r)
			}
		})
	}
}
