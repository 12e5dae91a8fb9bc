package link_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ownKeys returns some keys that belong to partition 0.
func ownKeys(count int) (keys []string) {
	for i := 0; len(keys) < count; i++ {
		if key := fmt.Sprint("key", i); kafka.PartitionOf([]byte(key), 3) == 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

func (c cluster) page(key string) wire.KeyPage {
	c.Load(key) // waits for the index
	page, err := c.log().ReadKey(wire.KeyQuery{Topic: "t", Key: []byte(key)})
	equal(c.T, "ReadKey", err, nil)
	return page
}

func TestCopyFindsTheHolesOfCompactionButNoneOfAnErasure(t *testing.T) {
	keys := ownKeys(8)
	a, b := keys[0]+"=1", keys[1]+"=1"
	idempotent := record.DefaultBatchOptions()
	idempotent.Producer, idempotent.Sequence = kafka.Producer{ID: 7}, 0
	for name, c := range map[string]struct {
		write     func(cluster)
		wholeFrom int64
	}{
		"removed batch": {func(c cluster) { c.produce(b); c.produce(a); c.produce(a) }, 2},
		"emptied batch": {func(c cluster) { c.send(idempotent, a); c.produce(a) }, 1},
		"thinned batch": {func(c cluster) { c.produce(a, b, a) }, 3},
		"erasure":       {func(c cluster) { c.produce(a, b); c.produce(a); c.Erase(keys[0], 1) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, 1, "key.index.enable=true", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0")
			if c.write(p.old); c.wholeFrom > 0 {
				p.old.set("cleanup.policy", "compact")
			}
			for _, key := range keys[2:] {
				p.old.produce(key + "=" + strings.Repeat("x", 600))
			}
			p.settle()
			p.old.set("cleanup.policy", "delete")
			p.do(wire.CreateLink)
			p.do(wire.PromoteLink)
			equal(t, "whole from", *p.new.page(keys[0]).WholeFrom, c.wholeFrom)
			p.new.restart(p.new.Hosts[0])
			equal(t, "after a restart", *p.new.page(keys[0]).WholeFrom, c.wholeFrom)
		})
	}
}

func TestSkipBatchDeclaresALoss(t *testing.T) {
	p, key := newPair(t, 1, "key.index.enable=true"), ownKeys(1)[0]
	p.old.produce(key + "=1")
	p.do(wire.CreateLink)
	p.do(wire.PauseLink)
	equal(t, "Import", p.new.log().Import(p.new.log().State().LeaderEpoch, 1, []record.Batch{record.SkipBatch(4)}), nil)
	p.settle()
	page := p.new.page(key)
	equal(t, "ends of the hole and the loss", []int64{*page.WholeFrom, page.LossEnd}, []int64{5, 5})
}
