package textfile

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func TestVariantsGiveTheCleanText(t *testing.T) {
	const clean = "name=café\n\n😀 second line\n"
	for name, data := range textfiletest.Variants(clean) {
		if got, err := Decode(data); err != nil || got != clean {
			t.Errorf("%s: Decode returned %q, %v", name, got, err)
		}
		if got, err := io.ReadAll(NewReader(bytes.NewReader(data), Strict|Lines)); err != nil || string(got) != clean {
			t.Errorf("%s: the reader returned %q, %v", name, got, err)
		}
	}
}

// randomPieces returns its data in pieces of up to five bytes.
type randomPieces struct {
	io.Reader
	*rand.Rand
}

func (r randomPieces) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), r.IntN(6))]) }

func TestResultDoesNotDependOnHowTheInputArrives(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		clean := "x\n"
		for range random.IntN(20) {
			clean += []string{"a", "é", "€", "😀", "\n", "\rb", "\ufffd"}[random.IntN(7)]
		}
		want := strings.TrimSuffix(clean, "\n") + "\n"
		for name, data := range textfiletest.Variants(clean) {
			got, err := io.ReadAll(NewReader(randomPieces{bytes.NewReader(data), random}, Strict|Lines))
			if err != nil || string(got) != want {
				t.Fatalf("%s: got %q, %v; want %q", name, got, err, want)
			}
		}
	}
}

func TestInvalidBytesAreNeverReplaced(t *testing.T) {
	for data, want := range map[string]string{
		"a\nb\ncaf\xe9\n":                                "line 3: the byte 0xE9 is not UTF-8",
		"a\xe2\x82":                                      "line 1: the byte 0xE2 is not UTF-8",
		"\xff\xfea\x00\n\x00\x00\xd8b\x00":               "line 2: the text starts like UTF-16",
		"\xff\xfe\xfd\xff\n\x00\x00\xdc":                 "line 2: the text starts like UTF-16",
		"\xfe\xff\xd8\x3d\xde\x00\xff\xfd\x00\n\xd8\x3d": "line 2: the text starts like UTF-16",
		"\xef\xbb\xbfa\n\xe9\n":                          "line 2: the byte 0xE9 is not UTF-8",
		"a\nb\x00\xe9":                                   "line 2: found a zero byte",
		"\xff\xfea\x00\n\x00\x00\x00":                    "line 2: found a zero byte",
		"\xff\xfea\x00b":                                 "not valid UTF-16",
		"\xff\xfe\x00\x00a\x00\x00\x00":                  "UTF-32",
		strings.Repeat("a\n", 100000) + "\xff":           "line 100001: ",
	} {
		if _, err := Decode([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		_, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(data)), Strict))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("byte by byte: got %v, want %s", err, want)
		}
	}
	for _, data := range []string{
		"caf\xe9\n\xe2", "\x00\x00\x00\x00\x01a\x00b\x00c\x00d", "\xef\xbb", "a\x00b\x00", "ab\x00cd\x00ef\x00gh\x00", "",
	} {
		if got, err := io.ReadAll(NewReader(strings.NewReader(data), 0)); err != nil || string(got) != data {
			t.Errorf("%q became %q, %v", data, got, err)
		}
	}
}

func TestUTF16WithoutAMarkIsRejected(t *testing.T) {
	asLines := func(data []byte) (string, error) {
		text, err := io.ReadAll(NewReader(bytes.NewReader(data), Lines))
		return string(text), err
	}
	littleEndian := textfiletest.Unmarked("имя=name\n")
	for _, data := range [][]byte{littleEndian, []byte("\x00n\x00a\x00m\x00e")} {
		for name, read := range map[string]func([]byte) (string, error){
			"Decode": Decode, "DecodeLatin1": DecodeLatin1, "Password": Password, "lines": asLines,
		} {
			if got, err := read(data); got != "" || err == nil || !strings.Contains(err.Error(), "UTF-16 without a byte order mark") {
				t.Errorf("%s of %q: got %q, %v", name, data, got, err)
			}
		}
	}
}

func TestLineIsReturnedWithoutWaitingForMore(t *testing.T) {
	got := make([]byte, 10)
	n, err := NewReader(io.MultiReader(strings.NewReader("a\n"), iotest.ErrReader(io.ErrNoProgress)), Lines).Read(got)
	if err != nil || string(got[:n]) != "a\n" {
		t.Errorf("got %q, %v", got[:n], err)
	}
}

func TestLatin1IsDecodedByLine(t *testing.T) {
	if got, err := DecodeLatin1([]byte("# caf\xe9\rname=café\r\n")); err != nil || got != "# café\nname=café\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLatin1HasNoZeroBytes(t *testing.T) {
	if _, err := DecodeLatin1([]byte("a=\xe9\r\nb=\x00")); err == nil || !strings.HasPrefix(err.Error(), "line 2: found a zero byte") {
		t.Errorf("got %v", err)
	}
}

func TestReadNamesTheFileAndLimitsItsSize(t *testing.T) {
	name := filepath.Join(t.TempDir(), "password")
	for data, want := range map[string]string{"\xe9": name + ": line 1", strings.Repeat("a", MaxBytes+1): name + ": the text is larger"} {
		if err := os.WriteFile(name, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(name, Decode); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestJSONErrors(t *testing.T) {
	for text, want := range map[string]string{"{\r\n \"é\": x}": "line 2, column 7: ", `"\ud83d\ude00 \\ud83d \ud83d x"`: `\ud83d is only half`, `"\ude00"`: "only half", "": "line 1"} {
		if err := UnmarshalJSON([]byte(text), new(any)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	var got string
	if err := UnmarshalJSON([]byte("\ufeff"+`"\ud83d\ude00 \\ud83d"`), &got); err != nil || got != `😀 \ud83d` {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLinesThatEndWithCRAreNotTakenForOne(t *testing.T) {
	if _, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader("a\rb\r")), Lines)); err == nil || !strings.Contains(err.Error(), "CR alone") {
		t.Errorf("got %v", err)
	}
	for text, want := range map[string]string{"a\r": "a\n", "a\rb\r\n": "a\rb\n"} {
		if got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(text)), Lines)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}
