package nexmark

import (
	"encoding/json"
	"maps"
	"testing"
	"time"
)

func TestEventsHaveTheBenchmarksProportionsAndHotKeys(t *testing.T) {
	tables, hotAuctions, hotBidders := map[string]int{}, 0, 0
	for e := range (Input{Seed: 1, Events: 10_000, Gap: time.Millisecond}).All() {
		var bid struct{ Auction, Bidder int }
		if err := json.Unmarshal(e.Value, &bid); err != nil {
			t.Fatalf("%s: %v", e.Value, err)
		}
		tables[e.Table]++
		if e.Table == "bid" && bid.Auction%hotSpan == 0 {
			hotAuctions++
		}
		if bid.Bidder%hotSpan == 1 {
			hotBidders++
		}
	}
	if want := map[string]int{"person": 200, "auction": 600, "bid": 9200}; !maps.Equal(tables, want) {
		t.Errorf("the events are %v, want %v", tables, want)
	}
	if hotAuctions/100 < 44 || hotAuctions/100 > 48 || hotBidders/100 < 67 || hotBidders/100 > 71 {
		t.Errorf("%d bids have a hot auction, and %d a hot bidder; want about a half and three quarters", hotAuctions, hotBidders)
	}
}

func TestRowsDifferOnlyByTheirValues(t *testing.T) {
	row := func(day int, object string) Rows {
		return Query{}.rowsOf(Input{Day: time.Date(2024, 1, day, 0, 0, 0, 0, time.UTC)}, [][]byte{[]byte(object)})
	}
	want := row(1, `{"n":9080.000,"at":"2024-01-01T00:00:10.500","s":"7"}`)
	for object, isSame := range map[string]bool{
		`{"n":9.08E+3,"at":"2024-01-02 00:00:10.5","s":"7"}`:  true,
		`{"n":9080.001,"at":"2024-01-02 00:00:10.5","s":"7"}`: false,
		`{"n":9080,"at":"2024-01-03 00:00:10.5","s":"7"}`:     false,
		`{"n":9080,"at":"2024-01-02 00:00:10","s":"7"}`:       false,
		`{"n":9080,"at":"2024-01-02 00:00:10.5","s":7}`:       false,
	} {
		if err := row(2, object).differenceFrom(want); (err == nil) != isSame {
			t.Errorf("%s gives the difference %v", object, err)
		}
	}
}
