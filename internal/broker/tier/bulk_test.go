package tier

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// storeLetters stores an object with a chunk for each letter. That of an x is damaged.
func storeLetters(t *testing.T, h bucket.Home, base int64, letters string) Stored {
	o := Stored{Object: metadata.Object{Base: base, End: base}}
	var data, index []byte
	for _, letter := range []byte(letters) {
		sealed := h.Key.Seal(o.Name(), int64(len(data)), []byte{letter})
		if letter == 'x' {
			sealed[0]++
		}
		o.End++
		index, _ = binary.Append(index, binary.BigEndian, chunk{End: o.End, Position: int64(len(data)), Size: int64(len(sealed)), Batches: 1})
		data = append(data, sealed...)
	}
	index = h.Key.Seal(o.Name(), int64(len(data)), index)
	o.Size, o.IndexSize = int64(len(data)+len(index)), int64(len(index))
	if err := h.WriteSealed(o.Name(), append(data, index...)); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestBulkReaderEndsEachObjectOnce(t *testing.T) {
	for _, budget := range []*bucket.Budget{nil, bucket.NewBudget(1 << 20)} {
		h := bucket.Home{Store: bucket.NewMemory(), Budget: budget}
		var objects []Stored
		for i, letters := range []string{"abc", "dxex", "", "fx", "gone", "hij"} {
			objects = append(objects, storeLetters(t, h, int64(10*i), letters))
		}
		objects[4].ID++
		var got strings.Builder
		for c := range (BulkReader{Home: h, From: 1, MaxBytes: 10}).Read(objects...) {
			if got.Write(c.Batches); c.Last {
				fmt.Fprintf(&got, "(lost=%v) ", bucket.IsPermanent(c.Err))
			}
		}
		if want := "bc(lost=false) d(lost=true) (lost=false) f(lost=true) (lost=true) hi"; got.String() != want {
			t.Errorf("got %q, want %q", got.String(), want)
		}
	}
}
