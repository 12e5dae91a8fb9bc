package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

const (
	// maxPolled limits how many records a consumer gets from its Kafka client in one call.
	maxPolled = 500
	// maxRecords is a soft limit on the number of records in a response.
	maxRecords = 10_000
	// maxAnswer limits the size of a JSON response, unless a single record is larger. With a schema, a few bytes can
	// decode to megabytes.
	maxAnswer = 2 * maxResponse
	// gatherTime is how long a consumer that already has enough records for a response waits for more.
	gatherTime = 50 * time.Millisecond
)

// read returns records totaling at most maxBytes, but at least one record if any are available. It waits up to the
// given duration for options.minBytes of records to arrive. It keeps returning the same records until the caller passes
// them to s.at.advance.
func (s *consumer) read(ctx context.Context, maxBytes int, wait time.Duration) ([]*kgo.Record, error) {
	deadline := time.Now().Add(wait)
	for {
		records, size, full := s.at.peek(maxBytes)
		left := time.Until(deadline)
		hasNews := slices.ContainsFunc(records, func(r *kgo.Record) bool { return !r.Attrs.IsControl() })
		enough := hasNews && size >= s.options.minBytes
		if enough {
			left = min(left, gatherTime)
		}
		if full || left <= 0 || len(records) >= maxRecords {
			return records, nil
		}
		if !hasNews {
			s.memory.sent()
		}
		poll, cancel := context.WithTimeout(ctx, left)
		events, fetches := s.reader.Poll(poll, maxPolled)
		waited := poll.Err() != nil
		cancel()
		browse.ExplainEvents(ctx, s.reader.Client(), events)
		for _, e := range events {
			s.gateway.Gaps.Add(e)
			s.at.addEvent(e)
		}
		fetched := fetches.Records()
		s.at.add(fetched)
		s.reader.Client().AllowRebalance()
		err := browse.FetchError(ctx, s.reader.Client(), fetches)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil && len(records)+len(fetched) == 0:
			return nil, err
		case len(fetched) == 0 && enough && waited:
			records, _, _ = s.at.peek(maxBytes) // a rebalance may have removed some
			return records, nil
		}
	}
}

// encode encodes records as a JSON array, and also returns the records that it included. Records that do not fit in
// maxAnswer bytes are left for the next request. If a record cannot be decoded, the array ends before it, and the next
// request returns an error.
func (s *consumer) encode(ctx context.Context, records []*kgo.Record) ([]byte, []*kgo.Record, error) {
	answer := []byte{'['}
	for i, r := range records {
		if _, isGap := gapOf(r); isGap || r.Attrs.IsControl() {
			continue
		}
		first := len(answer) == 1
		text, err := s.encodeRecord(ctx, r)
		if err != nil || !first && len(answer)+len(text) > maxAnswer {
			if i == 0 {
				return nil, nil, err
			}
			records = records[:i]
			break
		}
		if !first {
			answer = append(answer, ',')
		}
		answer = append(answer, text...)
	}
	return append(answer, ']', '\n'), records, nil
}

// recordV2 is a record in a v2 API response.
type recordV2 struct {
	Topic     string     `json:"topic"`
	Key       any        `json:"key"`
	Value     any        `json:"value"`
	Partition int32      `json:"partition"`
	Offset    int64      `json:"offset"`
	Headers   []headerV2 `json:"headers,omitempty"`
}

func (s *consumer) encodeRecord(ctx context.Context, r *kgo.Record) ([]byte, error) {
	v := recordV2{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
	var err error
	if v.Key, err = s.decode(ctx, browse.KeysOf(r.Topic), r.Key); err == nil {
		v.Value, err = s.decode(ctx, browse.ValuesOf(r.Topic), r.Value)
	}
	if errors.Is(err, errUndecodable) {
		err = httpapi.Errorf(codeUndecodable, "the record at offset %d of %s-%d is not in %s format: skip it with POST …/positions", r.Offset, r.Topic, r.Partition, s.options.format)
	}
	if err != nil {
		return nil, err
	}
	for _, h := range r.Headers {
		v.Headers = append(v.Headers, headerV2{h.Key, h.Value})
	}
	return json.Marshal(v)
}

var errUndecodable = errors.New("the data is in a different format")

// decode returns a key or value in a form that can be marshaled as JSON.
func (s *consumer) decode(ctx context.Context, of browse.Part, data []byte) (any, error) {
	switch {
	case data == nil:
		return nil, nil
	case s.options.format == "binary":
		return data, nil // becomes base64
	case s.options.format == "json" && !utf8.Valid(data): // json.Valid does not check that
		return nil, errUndecodable
	case s.options.format == "json" && json.Valid(data):
		return json.RawMessage(data), nil
	case s.options.format == "json": // plain text, such as an unquoted key
		return string(data), nil
	}
	shown, isJSON, err := s.decoder.Decode(ctx, of, data)
	if err == nil && !isJSON {
		err = errUndecodable
	}
	return json.RawMessage(shown), err
}
