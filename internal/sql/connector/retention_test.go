package connector_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

func TestWindowsExpireWithTheRowsOfTheirOutput(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("ticks", 1, "delete")
	tick := func(hour int) kgo.Record {
		return kgo.Record{Topic: "ticks", Value: []byte(`{"id":1}`), Timestamp: worldStart.Add(time.Duration(hour) * time.Hour)}
	}
	s.produce(tick(0), tick(2))
	s.run(`CREATE TABLE hours WITH ('retention.ms' = '1') AS SELECT id, COUNT(*) AS n
		FROM TUMBLE(TABLE ticks, DESCRIPTOR(_timestamp), INTERVAL '1' HOUR) GROUP BY id, window_end`)
	hour := 0
	harness.Retry(t, func() error { // once a window has expired, no earlier one takes rows
		hour--
		s.produce(tick(hour))
		notes := s.awaitEnd("hours").Notes
		if !slices.ContainsFunc(notes, func(note string) bool { return strings.Contains(note, "have passed the retention of hours") }) {
			return fmt.Errorf("the notes are %q", notes)
		}
		return nil
	})
}
