package browse

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestEmptyValuesAreNotNull renders an empty value in each format. If it became null, producing the line back to a
// compacted topic would delete the key.
func TestEmptyValuesAreNotNull(t *testing.T) {
	for _, format := range Formats {
		d := Decoder{Format: Format(format)}
		line, err := d.AppendJSON(t.Context(), nil, &kgo.Record{Key: []byte{}, Value: nil})
		if err != nil || !strings.Contains(string(line), `"key":"","value":null`) {
			t.Errorf("%s: %s, %v", format, line, err)
		}
	}
}
