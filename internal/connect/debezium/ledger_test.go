package debezium

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestLedgerOfManyTablesFitsIntoRecords(t *testing.T) {
	stored := map[string]map[string]any{}
	open := func() *Ledger[string] {
		return OpenLedger[string](connect.Config{}, func(source map[string]any) map[string]any { return stored[fmt.Sprint(source)] })
	}
	store := func(l *Ledger[string]) {
		for _, r := range l.Records() {
			if text, _ := json.Marshal(r.Position); len(text) > 2*pieceBytes {
				t.Fatalf("a position has %d bytes", len(text))
			}
			stored[fmt.Sprint(r.Source)] = r.Position
		}
	}
	l, large := open(), strings.Repeat("x", pieceBytes/4)
	var names []string
	for i := 0; len(names) < 20; i++ {
		if name := fmt.Sprint("s.t", i); partOf(name) == 1 {
			names = append(names, name)
			l.Set(name, large)
		}
	}
	store(l)
	l = open()
	if got, _ := l.Get(names[19]); got != large || len(l.Tables()) != 20 || l.IsNew {
		t.Fatalf("got the tables %v", l.Tables())
	}
	for _, name := range names[1:] {
		l.Delete(name)
	}
	store(l)
	if left := open().Tables(); len(left) != 1 {
		t.Errorf("got the tables %v, want one", left)
	}
}
