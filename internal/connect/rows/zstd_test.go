package rows

import (
	"bytes"
	"fmt"
	"testing"
)

func TestPageLargerThanTheWindowIsKept(t *testing.T) {
	var page []byte
	for i := 0; len(page) < 3*defaultPageBytes; i++ {
		page = fmt.Appendf(page, "order %d;", i%100_000)
	}
	codec := &pageZstd{}
	for _, want := range [][]byte{page, page[:100], nil} {
		compressed, err := codec.Encode(nil, want)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := codec.Decode(nil, compressed); err != nil || !bytes.Equal(got, want) {
			t.Errorf("a page of %d bytes comes back with %d: %v", len(want), len(got), err)
		}
	}
}
