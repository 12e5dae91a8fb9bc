package record

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestTimedTopicsCheckHeaders(t *testing.T) {
	const now = 1_800_000_000_000
	limits := Limits{MaxBytes: 1 << 20, SegmentBytes: 1 << 20, Compression: Zstd, MaxDelayMs: 60_000}
	for _, c := range []struct {
		deliver, expires, refusal string
		want                      Times
	}{
		{deliver: "1800000001000", want: Times{DeliverAt: now + 1000}},
		{deliver: "2027-01-15T08:00:00.0001Z", expires: "2027-01-15T09:00:01.0009+01:00", want: Times{now + 1,
			now + 1000}},
		{expires: "1700000000000", want: Times{ExpiresAt: 1_700_000_000_000}},
		{deliver: "1800000001", refusal: "Unix milliseconds"},
		{expires: "1800000001000000", refusal: "Unix milliseconds"},
		{deliver: strings.Repeat("9", 30), refusal: "Unix milliseconds"},
		{deliver: "-1800000001000", refusal: "Unix milliseconds"},
		{expires: "tomorrow", refusal: `expires-at header "tomorrow"`},
		{deliver: "1800000060001", refusal: "timed.delivery.max.delay.ms is 60000"},
		{deliver: "1800000001000", expires: "1800000001000", refusal: "must be later"},
	} {
		headers := []Header{{Key: "other"}}
		for i, value := range []string{c.deliver, c.expires} {
			if value != "" {
				headers = append(headers, Header{[]string{kafka.DeliverAt, kafka.ExpiresAt}[i], []byte(value)})
			}
		}
		validate := func(timed bool) ValidationResult {
			b := NewBuilder(DefaultBatchOptions())
			b.Add(now, nil, []byte("value"), headers...)
			limits.Timed = timed
			return Validate(b.Build(), &limits, nil, now)
		}
		if r := validate(false); r.Code != kafka.None || r.Batch.Timed() {
			t.Errorf("%+v: the headers have an effect on a topic without timed delivery: %s", c, r.Message)
		}
		r := validate(true)
		if (r.Code == kafka.None) != (c.refusal == "") || !strings.Contains(r.Message, c.refusal) {
			t.Errorf("%+v: %v: %s", c, r.Code, r.Message)
		} else if r.Code == kafka.None {
			if got, _, _ := Decode(r.Batch[HeaderSize:]); !r.Batch.Timed() || got.Times() != c.want {
				t.Errorf("%+v: got %v", c, got.Times())
			}
		}
	}
}

func TestClientsCannotWriteProgressRecords(t *testing.T) {
	forged := new(ReleaseBuilder).Build([]byte("progress"), 1, false)
	r := Validate(forged, &Limits{MaxBytes: 1 << 20, SegmentBytes: 1 << 20, Compression: KeepCodec, Timed: true}, nil,
		1)
	if r.Code != kafka.None || r.Batch.Attributes() != 0 || r.Batch.CRC() != r.Batch.ComputeCRC() {
		t.Fatalf("got %v with attributes %x", r.Code, r.Batch.Attributes())
	}
}
