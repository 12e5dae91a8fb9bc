package browse

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestEmptyValuesAreNotNull renders empty bytes in each format. They must not become null: if a user produced such
// output to a compacted topic, a null value would delete the key.
func TestEmptyValuesAreNotNull(t *testing.T) {
	for _, format := range Formats {
		d := Decoder{Format: Format(format)}
		line, err := d.AppendJSON(t.Context(), nil, &kgo.Record{Key: []byte{}, Value: nil})
		if err != nil || !strings.Contains(string(line), `"key":"","value":null`) {
			t.Errorf("%s: %s, %v", format, line, err)
		}
	}
}
