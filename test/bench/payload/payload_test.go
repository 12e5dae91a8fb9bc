package payload

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"testing"
)

func TestNoValueRepeatsWithin4MB(t *testing.T) {
	for _, spec := range []Spec{{Size: 100}, {Size: 100_000}, {Size: 500, JSON: true}} {
		pool, lastAt := NewPool(spec), map[string]int{}
		for at := 0; at < 2*PoolBytes; at += spec.Size {
			value := string(pool.Next())
			if last, seen := lastAt[value]; seen && at-last < 4<<20 {
				t.Fatalf("%+v: the value at byte %d repeats at %d", spec, last, at)
			}
			lastAt[value] = at
		}
	}
}

func shrinkage(data []byte) float64 {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(data)
	_ = w.Close()
	return float64(len(data)) / float64(packed.Len())
}

func TestGzipShrinksOrdersAboutFourTimes(t *testing.T) {
	for _, size := range []int{250, 500, 1024, 8000} {
		all := Spec{Size: size, JSON: true}.Generate(256 << 10)
		times := shrinkage(all)
		t.Logf("gzip shrinks orders of %d bytes %.2f times", size, times)
		if times < 3.5 || times > 5 {
			t.Error("want about 4")
		}
		for ; len(all) > 0; all = all[size:] {
			if !json.Valid(all[:size]) {
				t.Fatalf("invalid JSON: %s", all[:size])
			}
		}
	}
}

func TestRandomValuesDoNotShrink(t *testing.T) {
	var sent []byte
	pool := NewPool(Spec{Size: 1024})
	for range 200 {
		sent = append(sent, pool.Next()...)
		sent = append(sent, Random(100)...)
	}
	if times := shrinkage(sent); times > 1 {
		t.Errorf("gzip shrinks them %.2f times", times)
	}
}
