package browse

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// nearOffsets is how many offsets after the end of a period, in all partitions together, are searched along with it.
// Most records that are out of order are only slightly so, and then keep their place among the matches.
const nearOffsets = 2048

// Scope is what a search has left to read.
type Scope struct {
	Ranges []admin.Range
	// Late has the offsets that were written well after the end of the period. They rarely match, and can be most of the
	// topic, so the search reads them last.
	Late   []admin.Range
	Period Period
}

// Length returns the number of offsets in the scope.
func (s Scope) Length() int64 { return Length(s.Ranges) + Length(s.Late) }

// Scope returns the scope of a search for the source's period in some ranges.
func (s *Source) Scope(ctx context.Context, ranges []admin.Range) (Scope, error) {
	scope := Scope{Ranges: slices.Clone(ranges), Period: s.Period}
	if s.Period.Until == nil {
		return scope, nil
	}
	ends, err := s.brokers.OffsetsAt(ctx, max(*s.Period.Until, 0), s.topic)
	if err != nil {
		return scope, err
	}
	for i, r := range ranges {
		end, err := ends.Of(s.topic, r.Partition)
		if err != nil || end < 0 {
			continue // the search is as exact without a late part
		}
		if r.From = max(r.From, end+int64(nearOffsets/len(ranges))); r.From < r.To {
			scope.Ranges[i].To = r.From
			scope.Late = append(scope.Late, r)
		}
	}
	return scope, nil
}

// Near returns the scope of a search for the newest records that returns a given record among its first n+1.
func (s *Source) Near(ctx context.Context, ranges []admin.Range, partition int32, offset int64, n int) (Scope, error) {
	scope := Scope{Ranges: slices.Clone(ranges), Period: s.Period}
	newer := int64(n / max(len(ranges), 1))
	var at *int64
	end := offset + 1
	err := s.Scan(ctx, partition, offset, offset+1+newer, func(r *Record) error {
		if at == nil {
			at = new(r.Timestamp)
		} else if r.Timestamp < *at { // other partitions would overtake this record, and with it the wanted one
			return ErrStop
		}
		end = r.Offset + 1
		return nil
	})
	if s.Read = 0; err != nil || at == nil {
		return scope, err
	}
	firsts, err := s.brokers.OffsetsAt(ctx, max(*at, 0), s.topic)
	if err != nil {
		return scope, err
	}
	for i, r := range ranges {
		first, err := firsts.Of(s.topic, r.Partition)
		switch {
		case r.Partition == partition:
			scope.Ranges[i].To = max(min(r.To, end), r.From)
		case err != nil:
			return scope, PartitionError(s.topic, r.Partition, err)
		case first >= 0:
			scope.Ranges[i].To = max(min(r.To, first+newer), r.From)
		}
	}
	return scope, nil
}

// cursor encodes the scope as RANGES.TOPIC, followed by .LATE.FROM.UNTIL if it has a period. The period is included
// because a time such as -1h means another moment in each request.
func (s Scope) cursor(topic follow.ID) string {
	if s.Length() == 0 {
		return ""
	}
	parts := []string{encodeRanges(s.Ranges), encodeNumber(new(topic.Short()))}
	if !s.Period.IsAll() {
		parts = append(parts, encodeRanges(s.Late), encodeNumber(s.Period.From), encodeNumber(s.Period.Until))
	}
	return strings.Join(parts, ".")
}

func encodeNumber(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 36)
}

func encodeRanges(ranges []admin.Range) string {
	var b []byte
	for _, r := range ranges {
		for _, n := range []int64{int64(r.Partition), r.From, r.To - r.From} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

var errCursor = errors.New("invalid cursor: use the cursor that an earlier search of this topic returned")

// ParseCursor returns the scope in a cursor. It fails with a follow.Event if that belongs to another topic.
func ParseCursor(cursor string, topic admin.Topic) (s Scope, err error) {
	var parts [5]string
	copy(parts[:], strings.SplitN(cursor, ".", len(parts)))
	id, badID := parseNumber(parts[1]) // earlier releases wrote no id
	if id != nil && follow.FromShort(*id).Differs(TopicID(topic)) {
		return s, follow.Event{Kind: follow.Recreated, Topic: topic.Name, Partition: follow.WholeTopic}
	}
	var bad [4]error
	s.Ranges, bad[0] = parseRanges(parts[0], topic)
	s.Late, bad[1] = parseRanges(parts[2], topic)
	s.Period.From, bad[2] = parseNumber(parts[3])
	s.Period.Until, bad[3] = parseNumber(parts[4])
	if badID != nil || errors.Join(bad[:]...) != nil {
		return Scope{}, errCursor
	}
	return s, nil
}

func parseNumber(text string) (n *int64, err error) {
	if text != "" {
		n = new(int64)
		*n, err = strconv.ParseInt(text, 36, 64)
	}
	if err != nil {
		return nil, err
	}
	return n, nil
}

func parseRanges(text string, topic admin.Topic) (ranges []admin.Range, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, errCursor
	}
	for previous := int64(-1); len(b) > 0; {
		var fields [3]int64
		for i := range fields {
			n, size := binary.Uvarint(b)
			if size <= 0 || n > math.MaxInt64/4 {
				return nil, errCursor
			}
			fields[i], b = int64(n), b[size:]
		}
		if fields[0] <= previous || fields[0] >= int64(len(topic.Partitions)) {
			return nil, errCursor
		}
		previous = fields[0]
		ranges = append(ranges, admin.Range{TopicPartition: admin.TopicPartition{Topic: topic.Name,
			Partition: int32(fields[0])}, From: fields[1], To: fields[1] + fields[2]})
	}
	return ranges, nil
}
