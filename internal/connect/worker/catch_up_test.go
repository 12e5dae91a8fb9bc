package worker

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnlyTheLastPositionOfAKeyIsParsed(t *testing.T) {
	options := Options{OffsetTopic: "offsets", Logger: slog.New(slog.DiscardHandler)}
	position := func(connector, value string) *kgo.Record {
		return &kgo.Record{Topic: "offsets", Key: []byte(`["` + connector + `",{}]`), Value: []byte(value)}
	}
	allocations := func(count int) float64 {
		var records []*kgo.Record
		for n := range count {
			value := fmt.Sprintf(`{"n":%d}`, n+1)
			records = append(records, position("kept", value), position("reset", value))
		}
		tombstone := position("reset", "")
		tombstone.Value = nil
		records = append(records, tombstone, position("kept", "{malformed"))
		w := &Worker{options: options, state: newState(options, nil)}
		cost := testing.AllocsPerRun(3, func() { w.apply(records) })
		kept, reset := w.state.positions["kept"]["{}"].position, w.state.positions["reset"]["{}"].position
		if kept["n"] != int64(count) || reset != nil {
			t.Errorf("after %d positions: %v and %v", count, kept, reset)
		}
		return cost
	}
	if few, many := allocations(1000), allocations(10_000); many > 3*few {
		t.Errorf("ten times the history takes %v allocations instead of %v", many, few)
	}
}
