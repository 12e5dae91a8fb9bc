package redrive

import (
	"errors"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// position is how far the letters of one partition have been returned. next is stored as a committed offset, and the rest
// as its metadata. A plain offset, as earlier releases and "gregor group reset" commit it, is a position too.
type position struct {
	partition int32
	next      int64   // the letters before it are finished, unless they are kept or in the intent
	kept      offsets // letters to try again
	doubtful  offsets // kept letters that an interrupted run may have returned
	intent    intent  // has none of the kept letters
}

// intent describes the batches of a round, any of which may have arrived.
type intent struct {
	producer kafka.Producer
	batches  []intendedBatch
}

type intendedBatch struct {
	target
	from    int64 // the batch is at or after this offset
	letters offsets
}

// target is a partition that gets records.
type target struct {
	topicID   uint64 // the first half of it
	partition int32
}

func (i intent) letters() (all offsets) {
	for _, b := range i.batches {
		for _, s := range b.letters {
			all.add(s.from, s.to)
		}
	}
	return all
}

func (p *position) hasUnfinished() bool { return len(p.kept) > 0 || len(p.intent.batches) > 0 }

// unfinished returns the number of letters in [start, end) that a run would look at.
func (p *position) unfinished(start, end int64) int64 {
	all := p.intent.letters()
	for _, s := range p.kept {
		all.add(s.from, s.to)
	}
	if p.next < end {
		all.add(p.next, end)
	}
	all.remove(-1, start)
	return all.count()
}

func (p *position) keep(offset int64) {
	p.kept.add(offset, offset+1)
	p.next = max(p.next, offset+1)
}

// finish notes that the letters in [from, to) need no other try.
func (p *position) finish(from, to int64) {
	p.kept.remove(from, to)
	p.doubtful.remove(from, to)
}

// moveTo follows a gap. If the log was cut back, the offsets after its end will belong to other letters.
func (p *position) moveTo(next int64) {
	p.next = next
	p.finish(next, math.MaxInt64)
	for i := range p.intent.batches {
		p.intent.batches[i].letters.remove(next, math.MaxInt64)
	}
}

// maxKeptSpans is the number of separate ranges of kept letters at which a run stops. The metadata of an offset has room
// for 4,096 characters by default, and an intent needs a third of that.
const maxKeptSpans = 500

func (p *position) isFull() bool { return len(p.kept)+len(p.doubtful) > maxKeptSpans }

var errTooManyKept = errors.New("too many separate dead letters are kept to remember more: " +
	"remove the causes, or give these letters up with --skip all")

// The metadata is a prefix and then, in base64, these unsigned varints: the kept letters, the doubtful ones, the producer's
// id and epoch, and for each batch its topic id, partition, first offset and letters. A set of letters is the number of its
// spans, and for each the distance from the previous one and its length.
const (
	anyFormat  = "gregor-redrive-"
	thisFormat = anyFormat + "1:"
)

func (p *position) metadata() string {
	if !p.hasUnfinished() {
		return ""
	}
	var e encoder
	e.position(p)
	return thisFormat + e.text()
}

func parsePosition(partition int32, commit admin.Commit) (*position, error) {
	p := &position{partition: partition, next: commit.Offset}
	if commit.Metadata == nil || !strings.HasPrefix(*commit.Metadata, anyFormat) {
		return p, nil
	}
	text, ok := strings.CutPrefix(*commit.Metadata, thisFormat)
	if !ok {
		return nil, errors.New("was stored by a newer Gregor: use that one")
	}
	d := newDecoder(text)
	if d.position(p); d.damaged {
		return nil, errors.New(`is corrupt: choose one with "gregor group reset"`)
	}
	return p, nil
}

// offsets is a set. Its spans are sorted, and neither overlap nor touch.
type offsets []span

type span struct{ from, to int64 } // to is not included

func (o offsets) has(offset int64) bool {
	i := sort.Search(len(o), func(i int) bool { return o[i].to > offset })
	return i < len(o) && o[i].from <= offset
}

// end returns the offset after the last one, or 0.
func (o offsets) end() int64 {
	if len(o) == 0 {
		return 0
	}
	return o[len(o)-1].to
}

// first returns at most n offsets.
func (o offsets) first(n int64) (some offsets) {
	for _, s := range o {
		if n <= 0 {
			break
		}
		s.to = s.from + min(s.to-s.from, n)
		some, n = append(some, s), n-(s.to-s.from)
	}
	return some
}

// within returns the offsets that are in a span.
func (o offsets) within(s span) offsets {
	some := slices.Clone(o)
	some.remove(-1, s.from)
	some.remove(s.to, math.MaxInt64)
	return some
}

func (o offsets) count() (n int64) {
	for _, s := range o {
		n += s.to - s.from
	}
	return n
}

func (o *offsets) add(from, to int64) {
	spans := *o
	first := sort.Search(len(spans), func(i int) bool { return spans[i].to >= from })
	end := first
	for ; end < len(spans) && spans[end].from <= to; end++ {
		from, to = min(from, spans[end].from), max(to, spans[end].to)
	}
	*o = slices.Replace(spans, first, end, span{from, to})
}

func (o *offsets) remove(from, to int64) {
	spans := *o
	first := sort.Search(len(spans), func(i int) bool { return spans[i].to > from })
	end := first
	var rest []span
	for ; end < len(spans) && spans[end].from < to; end++ {
		if s := spans[end]; s.from < from {
			rest = append(rest, span{s.from, from})
		}
		if s := spans[end]; s.to > to {
			rest = append(rest, span{to, s.to})
		}
	}
	*o = slices.Replace(spans, first, end, rest...)
}
