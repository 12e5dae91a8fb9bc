package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestInterpret(t *testing.T) {
	packer, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	key := kmsg.OffsetCommitKey{Version: 1, Group: "billing", Topic: "orders", Partition: 7}
	commit := kmsg.OffsetCommitValue{Version: 3, Offset: 58}
	packed := gzipped([]byte(`{"id":1}`))
	for _, c := range []struct {
		topic string
		value []byte
		want  string
	}{
		{"t", packed, `gzip json {"id":1}`},
		{"t", packed[:len(packed)-9], ""},
		{"t", gzipped([]byte{0, 1}), ""},
		{"t", gzipped(bytes.Repeat([]byte("a"), 1<<20)), "gzip text " + strings.Repeat("a", 61) + "…"},
		{"t", packer.EncodeAll([]byte("hello"), nil), "zstd text hello"},
		{"t", []byte("\x08\x96\x01\x12\x02hi\x1a\x03\x0a\x01x\x22\x01\xff\x2d\x00\x00\x80\x3f"),
			`protobuf json {"1":150,"2":"hi","3":{"1":"x"},"4":"/w==","5":"00 00 80 3f"}`},
		{"t", []byte("\x08\x01\x08\x02"), `protobuf json {"1":1,"1":2}`},
		{"t", []byte("\x12\x05hi"), ""},
		{"t", []byte{0xff, 0xfe, 0, 1, 2}, ""},
		{"__consumer_offsets", commit.AppendTo(nil), "commit text billing committed orders/7 at 58"},
	} {
		got := ""
		if r := interpret(c.topic, key.AppendTo(nil), c.value, 61); r != nil {
			if got = fmt.Sprint(r.Kind, " ", r.Content.Format, " ", r.Content.Text); r.Content.Truncated {
				got += "…"
			}
		}
		if got != c.want {
			t.Errorf("%.20q: got %q, want %q", c.value, got, c.want)
		}
	}
}

func TestHostileValuesCostAListLittleMemory(t *testing.T) {
	// A frame that asks for a window of 8 MiB, and has one raw block with one byte.
	frame := []byte("\x28\xb5\x2f\xfd\x00\x68\x09\x00\x00a")
	if r := interpret("t", nil, frame, listBytes); r == nil || r.Content.Text != "a" {
		t.Fatalf("got %+v", r)
	}
	// Each level turns out to be invalid only at its last byte.
	nested := bytes.Repeat([]byte{0xff}, 900<<10)
	for range maxDepth {
		nested = append(protowire.AppendBytes([]byte{0x12}, nested), 0xff)
	}
	for name, value := range map[string][]byte{"zstd": frame, "protobuf": nested} {
		const records = 100
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range records {
			interpret("t", nil, value, listBytes)
		}
		runtime.ReadMemStats(&after)
		// With the race detector, a sync.Pool drops a quarter of its items.
		if each := (after.TotalAlloc - before.TotalAlloc) / records; each > maxWindow*3/4 {
			t.Errorf("%s: allocated %d bytes for each record", name, each)
		}
	}
}

func FuzzProtobufBecomesJSON(f *testing.F) {
	f.Add([]byte("\x08\x96\x01\x12\x02hi\x1a\x03\x0a\x01x\x22\x01\xff\x2d\x00\x00\x80\x3f"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if text := appendFields(nil, data, 0); text != nil && !json.Valid(text) {
			t.Errorf("%q became %s", data, text)
		}
	})
}
