package icebergsink

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// event produces a change whose row has some fields. Those that begin with "filled" have a default.
func (l *lake) event(partition int32, key int, fields ...any) *connect.Record {
	row := structOf("db.shop.items.Value", append(fields, "id", int64(key))...)
	for _, f := range row.Schema.Fields {
		if strings.HasPrefix(f.Name, "filled") {
			f.Schema.Default = "default"
		}
	}
	l.pass(time.Second)
	r := l.produce(int64(key), structOf("t.Envelope", "op", "u", "after", row, "source", structOf("", "db", "shop", "table", "my items")))
	*r.Partition = partition
	return r
}

func TestRowsWithoutADefaultAreCountedUntilTheyAreSentAgain(t *testing.T) {
	l := newUpserts(t)
	wantWarning := func(want string) {
		t.Helper()
		ok(l.start().catchUp())
		restarted := l.start()
		ok(restarted.mergeAll())
		if got := fmt.Sprint(restarted.status().Warnings); !strings.Contains(got, want) {
			t.Fatalf("got the warnings %s, want %s", got, want)
		}
	}
	const none = "[]"
	l.event(0, 1, "filled_at_first", "a")
	l.event(0, 2, "filled_at_first", "a", "plain", "b")
	wantWarning(none)
	l.event(0, 2, "filled", nil)
	l.event(1, 3) // a slower partition
	wantWarning(`2 rows of the table default.orders are older than the columns ["filled"]`)
	l.event(0, 1, "filled", "default")
	wantWarning(`"gregor connector snapshot SOURCE-OF-orders 'shop.my items'"`)
	l.event(1, 3, "filled", "default")
	wantWarning(none)

	early := l.event(0, 1, "filled", "a", "filled_briefly", "b").Timestamp
	l.event(0, 1, "filled", "a")
	l.event(1, 3, "filled", "a", "filled_briefly", "b").Timestamp = early
	wantWarning(none)
}

func TestUnwrappedRowsAreCountedToo(t *testing.T) {
	l := newUpserts(t)
	for _, r := range []*connect.Record{l.event(0, 1), l.event(0, 2, "filled", "a")} {
		r.Value = r.Value.(*connect.Struct).Get("after")
	}
	k := l.start()
	ok(k.catchUp())
	if s := k.status(); !strings.Contains(fmt.Sprint(s.Warnings), `SOURCE-OF-orders shop.items"`) || s.NullableDefault != "filled" {
		t.Errorf("got %+v", s)
	}
}
