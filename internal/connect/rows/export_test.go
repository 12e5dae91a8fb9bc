//go:build integration

package rows

import (
	"os"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/rowtest"
)

// WriteTopic writes copies of a topic's records to a file. The result checks that the file still has their rows.
func WriteTopic(t *testing.T, path string, topic rowtest.Topic, seed uint64, copies int) func() {
	var records []*connect.Record
	for _, v := range topic.Versions {
		records = append(records, decodeVersion(t, topic.Format, v)...)
	}
	records = slices.Repeat(records, copies)
	m := NewMapper(Options{})
	content, _ := writeRecords(t, m, optionsFor(seed), records)
	check(t, os.WriteFile(path, content, 0o644))
	return func() {
		content, err := os.ReadFile(path)
		check(t, err)
		checkReads(t, m, content, records)
	}
}
