package main

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/record/recordtest"
	"github.com/gregorhq/gregor/test/bench/payload"
)

// batches are record batches with different values. All connections take from them in turn.
type batches struct {
	all   [][]byte
	size  int // of each, before compression
	taken atomic.Int64
}

func (b *batches) next() []byte { return b.all[b.taken.Add(1)%int64(len(b.all))] }

func makeBatches(o options) (*batches, error) {
	options := record.DefaultBatchOptions()
	if o.codec != "" {
		codec := slices.Index(recordtest.Codecs, o.codec)
		if codec < 0 {
			return nil, fmt.Errorf("unknown codec %q: use one of %v", o.codec, recordtest.Codecs)
		}
		options.Codec = record.Codec(codec)
	}
	values := payload.NewPool(payload.Spec{Size: o.record, JSON: o.json || o.codec != ""})
	made, now := &batches{}, time.Now().UnixMilli()
	for (len(made.all)+1)*made.size <= payload.PoolBytes {
		b := record.NewBuilder(options)
		for full := false; !full; full = b.Size()+o.record > o.batch {
			b.Add(now, nil, values.Next())
		}
		made.size = b.Size()
		made.all = append(made.all, b.Build())
	}
	return made, nil
}
