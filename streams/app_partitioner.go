package streams

import (
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file infers the partitioner of a topic's producers from where its keys are.

// partitioners are the defaults of the common clients. The app's own is the first.
var partitioners = [...]struct {
	name        string
	partitionOf func(key []byte, partitions int32) int32
}{
	{"Java's and franz-go's murmur2", func(key []byte, n int32) int32 { return kafka.PartitionOf(key, int(n)) }},
	{"librdkafka's CRC32 (kcat, and Confluent's clients for Python, Go and .NET)",
		func(key []byte, n int32) int32 { return int32(crc32.ChecksumIEEE(key) % uint32(n)) }},
	{"Sarama's and kafka-go's FNV-1a", func(key []byte, n int32) int32 {
		p := int32(fnv1a(key)) % n
		return max(p, -p)
	}},
	{"FNV-1a without its sign bit (ReferenceHash in Sarama and kafka-go)",
		func(key []byte, n int32) int32 { return int32(fnv1a(key)&math.MaxInt32) % n }},
}

func fnv1a(key []byte) uint32 {
	h := uint32(2166136261)
	for _, b := range key {
		h = (h ^ uint32(b)) * 16777619
	}
	return h
}

// partitionerSet has a bit for each of the partitioners.
type partitionerSet uint8

const (
	ownPartitioner partitionerSet = 1
	anyPartitioner partitionerSet = 1<<len(partitioners) - 1
)

func (s partitionerSet) has(i int) bool { return s&(1<<i) != 0 }
func (s partitionerSet) first() int     { return bits.TrailingZeros8(uint8(s)) }

// partitionersFor returns the partitioners that put a key in the given one of n partitions.
func partitionersFor(key []byte, partition, n int32) (s partitionerSet) {
	for i := range partitioners {
		if partitioners[i].partitionOf(key, n) == partition {
			s |= 1 << i
		}
	}
	return s
}

// certainty is how many bits of evidence rule out chance. One key in two partitions gives one bit.
const certainty = 24

// distinctKeys has the hashes of as many different keys as certainty can need.
type distinctKeys []uint64

func (d *distinctKeys) add(hash uint64) {
	if len(*d) < certainty && !slices.Contains(*d, hash) {
		*d = append(*d, hash)
	}
}

// prove reports whether it is no chance that all of the keys are in the expected one of n partitions.
func (d distinctKeys) prove(n int32) bool { return float64(len(d))*math.Log2(float64(n)) >= certainty }

// keyPattern is what the keys of one topic say about its partitioner.
type keyPattern struct {
	partitions  int32
	keys        distinctKeys
	beyondFirst distinctKeys   // the keys that are not in partition 0
	fits        partitionerSet // those that explain every key
	fitsForeign partitionerSet // those that explain every key that the app's own partitioner does not

	// For each partitioner, the keys that it does not explain, and the lower partition counts with which it would.
	strays  [len(partitioners)]distinctKeys
	earlier [len(partitioners)][]int32
}

func newKeyPattern(partitions int32) keyPattern {
	return keyPattern{partitions: partitions, fits: anyPartitioner, fitsForeign: anyPartitioner}
}

func (p *keyPattern) add(key []byte, hash uint64, partition int32) {
	fits := partitionersFor(key, partition, p.partitions)
	p.fits &= fits
	if fits&ownPartitioner == 0 {
		p.fitsForeign &= fits
	}
	p.keys.add(hash)
	if partition > 0 {
		p.beyondFirst.add(hash)
	}
	for i := range partitioners {
		if fits.has(i) {
			continue
		}
		if len(p.strays[i]) == 0 {
			for n := partition + 1; n < p.partitions; n++ {
				p.earlier[i] = append(p.earlier[i], n)
			}
		}
		p.strays[i].add(hash)
		p.earlier[i] = slices.DeleteFunc(p.earlier[i], func(n int32) bool { return partitioners[i].partitionOf(key, n) != partition })
	}
}

// isCertain reports whether the topic is known to have one of the partitioners in p.fits.
func (p *keyPattern) isCertain() bool { return p.fits != 0 && p.keys.prove(p.partitions) }

// hasGrown reports whether the topic is known to have keys from a time when it had fewer partitions.
func (p *keyPattern) hasGrown() bool {
	for i, counts := range p.earlier {
		for _, n := range counts {
			if p.fits == 0 && (p.strays[i].prove(n) || n == 1 && p.beyondFirst.prove(p.partitions)) {
				return true
			}
		}
	}
	return false
}

// likelyCause names what has put the keys where they are.
func (p *keyPattern) likelyCause() string {
	if p.fits != 0 {
		return partitioners[p.fits.first()].name
	}
	for i, counts := range p.earlier {
		if len(counts) > 0 {
			return fmt.Sprintf("%s, from when the topic had %d of its %d partitions", partitioners[i].name, slices.Max(counts), p.partitions)
		}
	}
	if p.fitsForeign != 0 {
		return "for some keys, " + partitioners[p.fitsForeign.first()].name
	}
	return "a custom partitioner, or several"
}
