package icebergsink

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// wantSourceWarning expects a warning that outlasts a restart, and accepts it. An empty text stands for none.
func (l *lake) wantSourceWarning(want string) {
	l.Helper()
	ok(l.start().catchUp())
	got := strings.Join(l.start().status().Warnings, "\n")
	if !strings.Contains(got, want) || want == "" && got != "" {
		l.Fatalf("got the warnings %q, want %q", got, want)
	}
	if want != "" {
		l.set(printed(errors.New(got), host.AcceptOption.Name))
		l.wantSourceWarning("")
	}
}

func TestMisreadRecordsStopANewTableAndWarnInAnOldOne(t *testing.T) {
	for want, value := range map[string]object{
		"JSON with schemas":       {"schema": object{"type": "struct"}, "payload": object{"op": "c"}},
		"MongoDB's change events": {"operationType": "delete", "documentKey": object{"_id": "a"}},
	} {
		l := newUpserts(t)
		l.produce(int64(1), value)
		err := l.start().catchUp()
		wantError(t, err, want)
		l.set(printed(err, host.AcceptOption.Name))
		l.wantSourceWarning("")

		older := l.start() // commits a ledger without the newer fields
		older.table(topic).source.Misread = nil
		ok(older.commit())
		l.set(host.AcceptOption.Name + "=")
		l.produce(int64(2), value)
		l.wantSourceWarning(want)
		l.wantRows(l.scan("_key"), "1", "2")
	}
}

func TestRowsThatOnlyResembleEventsAreStored(t *testing.T) {
	l := newUpserts(t)
	l.produce(int64(1), object{"schema": "v1", "payload": "text"})
	l.produce(int64(2), object{"operationType": "scan", "documentKey": "passport"})
	l.wantSourceWarning("")
}

func TestUpdateWithoutARowIsReported(t *testing.T) {
	l := newUpserts(t)
	l.event(0, 1)
	l.event(0, 1).Value.(*connect.Struct).Set("after", nil)
	l.wantSourceWarning("updates delete their rows")
}

func TestTablesThatOverwriteEachOtherAreReported(t *testing.T) {
	for events, want := range map[string]string{
		"r заказы 1, r товары 3":                    "", // routed
		"r orders 1, r items 2, c items 1":          `["shop.orders" "shop.items"]`,
		"c east 1, c west 2, u east 1, r west 2":    "",
		"c may 1, d may 1, c june 1, c may 2":       "",
		"c old_name 1, u new_name 1, r new_name 1 ": "",
	} {
		l := newUpserts(t)
		for text := range strings.SplitSeq(events, ",") {
			var op, name string
			var key int
			must(fmt.Sscan(text, &op, &name, &key))
			event := l.event(0, key).Value.(*connect.Struct).Set("op", op)
			event.Get("source").(*connect.Struct).Set("table", name)
			if op == "d" {
				event.Set("after", nil)
			}
		}
		l.wantSourceWarning(want)
	}
}

func TestTablesThatShareATopicByAccidentAreReported(t *testing.T) {
	l, history := newUpserts(t), sourceHistory{}.clone()
	for key, name := range []string{"заказы", "товары"} {
		r := l.event(0, key)
		r.Topic = "db.shop.______"
		r.Value.(*connect.Struct).Get("source").(*connect.Struct).Set("table", name)
		history.noteOrigin(r, &change{})
	}
	l.wantRows(history.Mixed, "shop.заказы", "shop.товары")
}
