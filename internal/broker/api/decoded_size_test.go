package api

import (
	"encoding/binary"
	"reflect"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// TestDecodedRequestsAreLimited checks that a decoded request is at most maxDecodedRatio times as large as its frame.
// In Kafka, a small request could exhaust memory by declaring a huge array (CVE-2026-111108) or by carrying many tags
// (CVE-2026-111115).
func TestDecodedRequestsAreLimited(t *testing.T) {
	// The decoder accepts any array length, provided that the rest of the frame holds at least one byte per element. A
	// decoded element must therefore not be larger than maxDecodedRatio bytes.
	var check func(api string, r reflect.Type)
	check = func(api string, r reflect.Type) {
		for i := range r.NumField() {
			if element := r.Field(i).Type; element.Kind() == reflect.Slice && element.Elem().Kind() == reflect.Struct {
				if size := element.Elem().Size(); size > maxDecodedRatio {
					t.Errorf("%s: an element of %s takes %d bytes", api, r.Field(i).Name, size)
				}
				check(api, element.Elem())
			}
		}
	}
	for _, row := range table {
		if row.callers == clients {
			check(wire.Name(row.key.Int16()), reflect.TypeOf(kmsg.RequestForKey(row.key.Int16())).Elem())
		}
	}
	const tags = 1 << 16
	body := binary.AppendUvarint([]byte{1, 1}, tags) // two empty strings
	for tag := range uint64(tags) {
		body = append(binary.AppendUvarint(body, tag), 0)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	request, err := wire.Decode(wire.KeyAPIVersions, 3, body)
	runtime.ReadMemStats(&after)
	if err != nil || request.(*kmsg.ApiVersionsRequest).UnknownTags.Len() != tags {
		t.Fatal(err)
	}
	// Allow twice the ratio, because the map of tags leaves garbage behind as it grows.
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 2*maxDecodedRatio*uint64(len(body)) {
		t.Errorf("decoding %d bytes allocated %d bytes", len(body), allocated)
	}
}
