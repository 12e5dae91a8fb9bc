package bucket

import (
	"bytes"
	"slices"
	"testing"
)

func TestSealerRepeatsItsBytesOnlyForTheSameData(t *testing.T) {
	for _, key := range []*Key{nil, {1}} {
		for _, size := range []int{0, 5, 5000} {
			s, data := Sealer{Key: key, Name: "name"}, bytes.Repeat([]byte("x"), size)
			first, _ := s.Seal(7, slices.Clone(data))
			for _, room := range []int{0, MaxOverhead} {
				if again, err := s.Seal(7, slices.Grow(slices.Clone(data), room)); err != nil || !bytes.Equal(again, first) {
					t.Errorf("%d bytes are sealed in another way the second time: %v", size, err)
				}
			}
			if opened, err := key.Open("name", 7, first); err != nil || !bytes.Equal(opened, data) {
				t.Errorf("cannot open %d bytes: %v", size, err)
			}
			if _, err := s.Seal(7, []byte("other")); err != ErrChanged {
				t.Errorf("other data: %v", err)
			}
		}
	}
}
