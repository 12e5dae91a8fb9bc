package streamstest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

type verdict struct {
	streamstest.T
	text string
}

func (v *verdict) Fatalf(format string, args ...any) { v.text = fmt.Sprintf(format, args...) }

func TestCheckState(t *testing.T) {
	file := filepath.Join(t.TempDir(), "testdata", "state.json")
	check := func(store, want string, allowed ...string) {
		t.Helper()
		b := streams.NewBuilder()
		streams.TableFrom(b, streams.NewTopic("in", serde.String, serde.String), streams.NewKVStore(store, serde.String, serde.String))
		topology, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		got := &verdict{t, "passed"}
		streamstest.CheckState(got, topology, file, allowed...)
		if !strings.Contains(got.text, want) {
			t.Errorf("got %s, want %s", got.text, want)
		}
	}
	check("old", "commit it")
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	check("new", "old: the topology no longer has")
	check("old", "passed")
	check("new", "commit it", "old")
	check("new", "passed")
}
