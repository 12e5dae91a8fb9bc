package placement

import (
	"fmt"
	"hash/crc32"
	"hash/maphash"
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

// Partitioners has a bit for each of the partitioners.
type Partitioners uint8

// These are the app's own partitioner, and all known ones.
const (
	Own Partitioners = 1
	Any Partitioners = 1<<len(partitioners) - 1
)

func (s Partitioners) has(i int) bool { return s&(1<<i) != 0 }
func (s Partitioners) first() int     { return bits.TrailingZeros8(uint8(s)) }

// PartitionsOf returns the one of n partitions that each of the partitioners chooses for a key, the likeliest first.
func (s Partitioners) PartitionsOf(key []byte, n int32) (chosen []int32) {
	for i := range partitioners {
		if s.has(i) {
			chosen = append(chosen, partitioners[i].partitionOf(key, n))
		}
	}
	return chosen
}

// partitionersFor returns the partitioners that put a key in the given one of n partitions.
func partitionersFor(key []byte, partition, n int32) (s Partitioners) {
	for i := range partitioners {
		if partitioners[i].partitionOf(key, n) == partition {
			s |= 1 << i
		}
	}
	return s
}

// Certainty is how many bits of evidence rule out chance. One key in two partitions gives one bit.
const Certainty = 24

// distinctKeys has the hashes of as many different keys as certainty can need.
type distinctKeys []uint64

func (d *distinctKeys) add(hash uint64) {
	if len(*d) < Certainty && !slices.Contains(*d, hash) {
		*d = append(*d, hash)
	}
}

// prove reports whether it is no chance that all of the keys are in the expected one of n partitions.
func (d distinctKeys) prove(n int32) bool { return float64(len(d))*math.Log2(float64(n)) >= Certainty }

// Pattern is what the keys of one topic say about its partitioner.
type Pattern struct {
	partitions  int32
	keys        distinctKeys
	beyondFirst distinctKeys // the keys that are not in partition 0
	fits        Partitioners // those that explain every key
	fitsForeign Partitioners // those that explain every key that the app's own partitioner does not

	// For each partitioner, the keys that it does not explain, and the lower partition counts with which it would.
	strays  [len(partitioners)]distinctKeys
	earlier [len(partitioners)][]int32
}

// NewPattern returns the pattern of a topic without keys.
func NewPattern(partitions int32) Pattern {
	return Pattern{partitions: partitions, fits: Any, fitsForeign: Any}
}

var seed = maphash.MakeSeed()

// Add notes that a key is in a partition.
func (p *Pattern) Add(key []byte, partition int32) { p.add(key, maphash.Bytes(seed, key), partition) }

// Fits returns the partitioners that explain every key so far.
func (p *Pattern) Fits() Partitioners { return p.fits }

// Keys returns the number of different keys so far, up to Certainty.
func (p *Pattern) Keys() int { return len(p.keys) }

func (p *Pattern) add(key []byte, hash uint64, partition int32) {
	fits := partitionersFor(key, partition, p.partitions)
	p.fits &= fits
	if fits&Own == 0 {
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

// IsCertain reports whether the topic is known to have one of the partitioners in Fits.
func (p *Pattern) IsCertain() bool { return p.fits != 0 && p.keys.prove(p.partitions) }

// hasGrown reports whether the topic is known to have keys from a time when it had fewer partitions.
func (p *Pattern) hasGrown() bool {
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
func (p *Pattern) likelyCause() string {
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
