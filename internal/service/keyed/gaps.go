package keyed

// Versions do not rise one by one, so they cannot show that a record is missing. But a conditional append stores the version
// that it has expected, which links it to the key's previous record. Retention, trims and compaction all remove a key's oldest
// records first. So if the first record that is left links to what the reader already has, the history has its beginning.
// A restore or a repair can also leave a hole in the middle, which shows in a later record that links to a missing one.

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// MayLack reports whether the key may have had records after an offset and within the page, which are gone.
func (p Page) MayLack(after int64) bool { return p.mayLackFirst(after) || p.mayLackLater() }

// mayLackLater looks at the offsets after each of the page's records.
func (p Page) mayLackLater() bool {
	for i, r := range p.Records {
		if r.Offset+1 >= p.WholeFrom {
			return false
		}
		beforeLoss := r.Offset+1 < p.LossEnd
		if i == len(p.Records)-1 {
			return beforeLoss && p.Next < 0
		}
		next := p.Records[i+1]
		expected, conditional := Expected(next)
		if next.Offset > r.Offset+1 && (conditional && expected > r.Offset || !conditional && beforeLoss) {
			return true
		}
	}
	return false
}

func (p Page) mayLackFirst(after int64) bool {
	if after+1 >= p.WholeFrom {
		return false
	}
	if len(p.Records) == 0 {
		return true
	}
	first := p.Records[0]
	if first.Offset == after+1 || IsErasure(first) { // nothing before an erasure counts
		return false
	}
	expected, conditional := Expected(first)
	return !conditional || expected > after || !beginsAppend(p.Records)
}

// Expected returns the version on which a record was appended, if it had a condition.
func Expected(r *kgo.Record) (version int64, conditional bool) {
	version, err := ParseVersion(header(r, kafka.ExpectedOffset))
	return version, err == nil
}

// IsErasure reports whether a record has neither a value nor headers, like the tombstone of an erasure.
func IsErasure(r *kgo.Record) bool { return r.Value == nil && len(r.Headers) == 0 }

// beginsAppend reports whether some records have all of the append that the first one belongs to.
func beginsAppend(records []*kgo.Record) bool {
	group := header(records[0], kafka.AppendGroup)
	if group == "" {
		return true
	}
	count, err := strconv.Atoi(group[strings.LastIndexByte(group, ':')+1:])
	if err != nil || count < 1 || count > len(records) {
		return false
	}
	return header(records[count-1], kafka.ExpectedOffset) == header(records[0], kafka.ExpectedOffset)
}

func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return strings.TrimSpace(string(h.Value))
		}
	}
	return ""
}
