//go:build integration && linux

package sql

import (
	"fmt"
	"time"
)

// job is a continuous query, and a model of its results.
type job struct {
	name    string
	records int    // in each pass
	columns string // that the query uses; Flink converts all that are declared
	query   string
	// flinkQuery replaces the query on Flink.
	flinkQuery string
	hasTable   bool
	merchants  int           // instead of the flag
	gap        time.Duration // between two payments, instead of a millisecond
	target     float64       // for its throughput, as a multiple of Flink's
	// newModel returns a function that takes each payment, and emits the results that are due because of it.
	newModel func(emit func(result []byte)) func(payment)
}

const (
	eventTime      = "at_ms BIGINT, ts AS TO_TIMESTAMP_LTZ(at_ms, 3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND"
	accountColumns = "account STRING, country STRING, " + eventTime + ", PRIMARY KEY (account) NOT ENFORCED"
	window         = time.Minute
)

var filter = job{
	name: "filter", records: 1_000_000, target: 1,
	columns: "id BIGINT, merchant STRING, cents BIGINT, status STRING",
	query:   "SELECT id, merchant, cents FROM payments WHERE status = 'failed'",
	newModel: func(emit func([]byte)) func(payment) {
		return func(p payment) {
			if p.status == "failed" {
				emit(fmt.Appendf(nil, `{"id":%d,"merchant":"merchant-%d","cents":%d}`, p.id, p.merchant, p.cents))
			}
		}
	},
}

var windowedCount = job{
	name: "windowed count", records: 1_000_000, target: 1,
	columns: "merchant STRING, " + eventTime,
	query: `SELECT merchant, DATE_FORMAT(window_start, 'yyyy-MM-dd HH:mm') AS since, COUNT(*) AS n
		FROM TABLE(TUMBLE(TABLE payments, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY merchant, window_start, window_end`,
	newModel: func(emit func([]byte)) func(payment) {
		var start time.Time
		counts := map[int]int{}
		return func(p payment) {
			if next := p.at.Truncate(window); next.After(start) {
				for merchant, n := range counts {
					emit(fmt.Appendf(nil, `{"merchant":"merchant-%d","since":"%s","n":%d}`, merchant, start.Format("2006-01-02 15:04"), n))
				}
				start = next
				clear(counts)
			}
			counts[p.merchant]++
		}
	},
}

// withMillionKeys puts all payments of a pass into one window.
func (j job) withMillionKeys() job {
	j.name, j.merchants, j.gap = j.name+", a million keys", 1_000_000, 25*time.Microsecond
	return j
}

// Flink has no lookup in a topic, and its regular join would keep each payment for ever. Its way to enrich a stream is a temporal join.
var lookupJoin = job{
	name: "lookup join", records: 300_000, target: 1.5, hasTable: true,
	columns:    "id BIGINT, account STRING, cents BIGINT, " + eventTime,
	query:      "SELECT p.id, p.cents, a.country FROM payments p JOIN accounts a ON a.account = p.account",
	flinkQuery: "SELECT p.id, p.cents, a.country FROM payments p JOIN accounts FOR SYSTEM_TIME AS OF p.ts AS a ON a.account = p.account",
	newModel: func(emit func([]byte)) func(payment) {
		return func(p payment) {
			if p.account < accounts {
				emit(fmt.Appendf(nil, `{"id":%d,"cents":%d,"country":"%s"}`, p.id, p.cents, countryOf(p.account)))
			}
		}
	},
}
