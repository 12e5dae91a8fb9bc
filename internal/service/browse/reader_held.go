package browse

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// holdInterval is how often a reader without an end looks for open transactions. One that two checks have seen holds it up.
const holdInterval = 3 * time.Second

func heldUp(hidden admin.Range) follow.Event {
	return follow.Event{Kind: follow.HeldUp, Topic: hidden.Topic, Partition: hidden.Partition, From: hidden.From, To: hidden.To}
}

// holdWatch finds the open transactions that keep a reader of committed records waiting. A fetch shows them only as silence.
type holdWatch struct {
	partitions []admin.TopicPartition
	checked    time.Time
	found      chan []admin.Range // has the result of a check; nil unless one is running
	holds      map[admin.TopicPartition]hold
}

// hold is the first offset of a partition's oldest open transaction, and how many checks in a row have seen it.
type hold struct {
	offset int64
	checks int
}

// poll returns each hold once. It starts a check if one is due, but never waits for it, since a broker may be down.
func (w *holdWatch) poll(ctx context.Context, brokers *admin.Client) (events []follow.Event) {
	select {
	case hidden := <-w.found:
		earlier := w.holds
		w.found, w.checked, w.holds = nil, time.Now(), map[admin.TopicPartition]hold{}
		for _, r := range hidden {
			h := hold{offset: r.From, checks: 1}
			if earlier[r.TopicPartition].offset == h.offset {
				h.checks += earlier[r.TopicPartition].checks
			}
			if w.holds[r.TopicPartition] = h; h.checks == 2 {
				events = append(events, heldUp(r))
			}
		}
	default:
	}
	if w.found == nil && time.Since(w.checked) >= holdInterval {
		found := make(chan []admin.Range, 1)
		w.found = found
		go func() {
			limited, cancel := context.WithTimeout(ctx, explainTimeout)
			defer cancel()
			_, hidden, _ := brokers.CommittedRanges(limited, w.partitions, admin.Position{Kind: admin.Latest}, nil, 0) // fetches report errors
			found <- hidden
		}()
	}
	return events
}
