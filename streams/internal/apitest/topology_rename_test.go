package streams_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/streams"
)

func TestRemediesRestoreGeneratedNames(t *testing.T) {
	const selectKey, store = "KSTREAM-KEY-SELECT-0000000003", "KSTREAM-AGGREGATE-STATE-STORE-0000000010"
	version := func(filtered bool, selectName, storeName string) *streams.Topology {
		return topologyOf(t, func(b *streams.Builder) {
			rows, in := table(b, "rows", kv("rows")), stream(b, "in")
			if filtered {
				in = in.Filter(func(_, _ string) bool { return true })
			}
			joined := streams.JoinStreamTable(streams.SelectKey(in, value, streams.WithName(selectName)), rows, first)
			streams.GroupBy(joined, value).Count(counts(storeName))
		})
	}
	before := version(false, "", "").Manifest()
	refusal := fmt.Sprint(version(true, "", "").CheckManifest(before))
	for _, want := range []string{`WithName("` + selectKey + `")`, `a store with the name "` + store + `"`} {
		if !strings.Contains(refusal, want) {
			t.Errorf("%s\nlacks %s", refusal, want)
		}
	}
	if err := version(true, selectKey, store).CheckManifest(before); err != nil {
		t.Error(err)
	}
}
