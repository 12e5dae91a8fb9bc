package transfer

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyShortWaitsOfFetchesAreProlonged(t *testing.T) {
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("client"))
	fetch := func(version int16, wait int32) []byte {
		request := kmsg.NewPtrFetchRequest()
		request.Version, request.MaxWaitMillis, request.MinBytes = version, wait, 1
		return formatter.AppendRequest(nil, request, 7)
	}
	for version := range new(kmsg.FetchRequest).MaxVersion() + 1 {
		for _, c := range []struct{ wait, least, want int32 }{{100, 1000, 1000}, {100, 0, 100}, {5000, 1000, 5000}, {closingWait, 1000, closingWait}} {
			request := fetch(version, c.wait)
			if got := withLeastWait(request, c.least); !bytes.Equal(got, fetch(version, c.want)) {
				t.Errorf("version %d with %+v: got %x", version, c, got)
			}
			if !bytes.Equal(request, fetch(version, c.wait)) {
				t.Errorf("version %d: the caller's request has changed", version)
			}
		}
	}
	produce := kmsg.NewPtrProduceRequest()
	produce.TimeoutMillis = 100
	for _, other := range [][]byte{formatter.AppendRequest(nil, produce, 7), fetch(12, 100)[:30], {0}, nil} {
		if got := withLeastWait(other, 1000); !bytes.Equal(got, other) {
			t.Errorf("%x has become %x", other, got)
		}
	}
}
