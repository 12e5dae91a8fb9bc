package layout

import (
	"fmt"
	"testing"
)

// The expected hash of "l0" comes from a foreign-key join subscription record written by Kafka Streams.
func TestHashMatchesJava(t *testing.T) {
	h := HashOf([]byte("l0"))
	if got := fmt.Sprintf("%016x%016x", h.Sum[0], h.Sum[1]); got != "d7f9a5436aede82701c9956f06f4f6a5" {
		t.Fatal(got)
	}
}
