package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// parts is the number of parts into which the input of an application is divided. The application is restarted for each
// part, on either Gregor's streams package or Java's Kafka Streams, and resumes with the state that it had at the end
// of the previous part.
const parts = 3

// inputs generates the input for each part. Most records have a key, chosen from four values. Some have no key, some
// have a null value or headers, some are late, and sometimes time jumps ahead. Records in different topics never have
// the same timestamp.
//
// In a foreign-key join, only one side gets records in each of the later parts, so that the results do not depend on
// which side is processed first.
func inputs(seed uint64, number int, spec Spec, base int64, records int) [parts][]*kgo.Record {
	random := rand.New(rand.NewPCG(seed^0x5eed, uint64(number)))
	var all [parts][]*kgo.Record
	now, taken, n := base, map[int64]bool{}, 0
	lefts, rights := spec.foreignKeyTopics()
	for phase := range parts {
		oldest := base
		if !spec.Once {
			oldest = now // a restart reopens closed windows in Java, but not in Go
		}
		for range records * spec.Inputs {
			now += int64(1 + random.IntN(7))
			if random.IntN(15) == 0 {
				now += 60
			}
			at := now
			if random.IntN(4) == 0 && !spec.InOrder {
				at = max(oldest, now-int64(random.IntN(40)))
			}
			for taken[at] {
				at++
			}
			taken[at] = true
			now = max(now, at)
			in := phase
			if spec.Once {
				in = 0
			}
			r := input(random, spec, at, n)
			n++
			if in == 1 && lefts[r.Topic] || in == 2 && rights[r.Topic] {
				continue
			}
			if lefts[r.Topic] {
				if r.Key = fmt.Append(nil, n%(records*spec.Inputs)); spec.Once {
					r.Key = fmt.Append(nil, n)
				}
			}
			all[in] = append(all[in], r)
		}
	}
	return all
}

func input(random *rand.Rand, spec Spec, at int64, n int) *kgo.Record {
	topic := random.IntN(spec.Inputs)
	r := &kgo.Record{Topic: "in" + strconv.Itoa(topic), Timestamp: time.UnixMilli(at)}
	// With several partitions, every record gets a key, because a record without a key could go to any partition.
	if spec.Partitions > 1 || random.IntN(25) > 0 {
		r.Key = []byte{"abcd"[random.IntN(4)]}
	}
	if random.IntN(8) > 0 {
		r.Value = fmt.Appendf(nil, "%c%d", 'l'+byte(topic), n)
	}
	for i := range max(0, random.IntN(6)-3) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: fmt.Sprint("h", i), Value: []byte(strconv.Itoa(n))})
	}
	return r
}
