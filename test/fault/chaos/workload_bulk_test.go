package main

import (
	"testing"
	"time"
)

func TestBulkValuesShowAnyDamage(t *testing.T) {
	v := value{bulkProducer, 1, 7}
	if got, err := parseBulk(bulkBytes(v)); got != v || err != nil {
		t.Fatalf("got %v, %v", got, err)
	}
	torn := bulkBytes(v)
	copy(torn[8192:], bulkBytes(value{bulkProducer, 1, 6})[8192:12288])
	for name, b := range map[string][]byte{"torn": torn, "short": bulkBytes(v)[:4096], "zeroed": make([]byte, 4096), "foreign": value{0, 9, 0}.bytes()} {
		if _, err := parseBulk(b); err == nil {
			t.Errorf("accepted a %s value", name)
		}
	}
}

func TestLostBulkRecordIsFound(t *testing.T) {
	b, v := newBulkLoad(newHistory(), time.Minute), value{bulkProducer, 0, 0}
	b.history.Sends = []*send{{Value: v, Outcome: acked}}
	if found := b.check(); len(found) != 1 || found[0].Kind != "lost-write" {
		t.Errorf("without the record: got %v", found)
	}
	b.history.Log[0] = []entry{{0, v}}
	if found := b.check(); len(found) != 0 {
		t.Errorf("with the record: got %v", found)
	}
}
