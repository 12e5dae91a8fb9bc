package records

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/browse"
)

// split is a reference implementation of the scanner that holds the whole input in memory.
func split(input, delimiter []byte) [][]byte {
	fields := bytes.Split(input, delimiter)
	if len(fields[len(fields)-1]) == 0 {
		fields = fields[:len(fields)-1]
	}
	return fields
}

func FuzzScanner(f *testing.F) {
	f.Add([]byte("a\nb\n\nc"), []byte("\n"), false)
	f.Add([]byte("a--b---c--"), []byte("--"), true)
	f.Add([]byte("0123456789abcdef0123456789abcdef0123456789abcdef"), []byte("ef0"), false)
	f.Fuzz(func(t *testing.T, input, delimiter []byte, slow bool) {
		if len(delimiter) == 0 {
			return
		}
		var in io.Reader = bytes.NewReader(input)
		if slow {
			in = iotest.OneByteReader(in)
		}
		s := &scanner{in: in, limit: 1 << 30, chunk: 8}
		var got [][]byte
		for {
			field, found, err := s.until(delimiter)
			if err != nil {
				t.Fatal(err)
			}
			if !found && len(field) == 0 {
				break
			}
			got = append(got, field)
		}
		// Compare the fields only at the end, to check that they stay valid as the scanner advances.
		want := split(input, delimiter)
		if len(got) != len(want) {
			t.Fatalf("%d fields, want %d", len(got), len(want))
		}
		for i := range want {
			if !bytes.Equal(got[i], want[i]) {
				t.Fatalf("field %d is %q, want %q", i, got[i], want[i])
			}
		}
	})
}

func TestScannerDoesNotBufferAFieldThatIsTooLong(t *testing.T) {
	endless := io.MultiReader(strings.NewReader("short\n"), forever{})
	s := &scanner{in: endless, limit: 1000}
	if field, _, err := s.until(newline); err != nil || string(field) != "short" {
		t.Fatal(err)
	}
	if _, _, err := s.until(newline); err != errTooLong {
		t.Fatalf("%v, want %v", err, errTooLong)
	}
}

type forever struct{}

func (forever) Read(p []byte) (int, error) { return len(p), nil }

// printsDelimiterInField reports whether a printed field runs into the text that ends it. No reader can split that,
// as with the length 0 and the format %K0.
func printsDelimiterInField(t *testing.T, source *formatSource, r *kgo.Record) bool {
	for _, s := range source.steps {
		if s.verb == 0 || s.sized {
			continue
		}
		printer, err := newFormatPrinter("%"+string(s.verb), "", new(browse.Decoder))
		if err != nil {
			t.Fatal(err)
		}
		field, err := printer(t.Context(), nil, r)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Index(append(field, s.after...), s.after) < len(field) {
			return true
		}
	}
	return false
}

// FuzzFormat reads arbitrary input with an arbitrary format, prints the records, and reads the output again.
func FuzzFormat(f *testing.F) {
	f.Add(`%K %k%V %v\n`, []byte("1 k5 hello\n"))
	f.Add(`%k\t%h\t%T %v\n`, []byte("a\tx=1\t5 v\n"))
	f.Add(`%K00`, []byte("01"))
	f.Add(`%v--`, []byte("-"))
	f.Add(`%k`, []byte("\n"))
	f.Add(`<%p,%o,%d>%v`, []byte("<1,2,2026-01-02T03:04:05.000Z>v"))
	f.Fuzz(func(t *testing.T, format string, input []byte) {
		source, err := newFormatSource(&scanner{in: bytes.NewReader(input), limit: 1 << 20}, format)
		if err != nil {
			return
		}
		printer, err := newFormatPrinter(format, "", new(browse.Decoder))
		if err != nil {
			t.Fatalf("format %q works for reading but not for printing: %v", format, err)
		}
		for range 100 {
			r := &kgo.Record{}
			if source.next(r) != nil {
				return
			}
			if year := r.Timestamp.UTC().Year(); !r.Timestamp.IsZero() && (year < 1971 || year > 9999) || strings.ContainsAny(format, "to") || r.Partition < 0 && strings.Contains(format, "p") {
				continue // the output may differ from the input: a field has no value, or produce ignores it
			}
			if printsDelimiterInField(t, source, r) {
				continue
			}
			again := &kgo.Record{}
			printed, err := printer(t.Context(), nil, r)
			if err != nil {
				t.Fatal(err)
			}
			if end := source.steps[len(source.steps)-1].after; !bytes.HasSuffix(printed, end) {
				printed = append(printed, newline...) // only the reader implies it after a format's last field
			}
			source, _ := newFormatSource(&scanner{in: bytes.NewReader(printed), limit: 1 << 20}, format)
			if err := source.next(again); err != nil || !bytes.Equal(again.Value, r.Value) || !bytes.Equal(again.Key, r.Key) {
				t.Fatalf("%q: %q %q became %q %q: %v", format, r.Key, r.Value, again.Key, again.Value, err)
			}
		}
	})
}

func BenchmarkReadingLines(b *testing.B) {
	input := []byte(strings.Repeat(strings.Repeat("x", 50)+"\n", 100_000))
	b.SetBytes(int64(len(input)))
	for b.Loop() {
		source := &lineSource{scanner: &scanner{in: bytes.NewReader(input), limit: 1 << 20}}
		r := kgo.Record{}
		for source.next(&r) == nil {
		}
	}
}
