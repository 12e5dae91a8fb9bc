package offheap

import "testing"

func TestOffHeap(t *testing.T) {
	b, free, err := Allocate(1 << 20)
	if err != nil || len(b) != 1<<20 {
		t.Fatal(len(b), err)
	}
	for i := range b {
		if b[i] != 0 {
			t.Fatalf("byte %d is not zero", i)
		}
		b[i] = 1
	}
	free()
}
